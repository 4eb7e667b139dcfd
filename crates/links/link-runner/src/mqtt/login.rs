//! Connects to another broker, up to its CONNACK.

use std::num::NonZeroU16;
use std::time::Duration;

use quartet_broker::MESSAGE_ID;
use quartet_egress::socket::set_user_timeout;
use quartet_egress::websocket;
use quartet_link::Host;
use quartet_link::mqtt::{MqttPlan, Reply, Terms};
use quartet_packet::{
    ConnAck, Connect, Disconnect, Packet, PacketType, QoS, ReasonCode, UserProperties, Utf8String, Will,
};
use tokio_util::either::Either;

use super::UNANSWERED;
use super::packets::{PacketReader, PacketWriter, split};
use crate::Runner;
use crate::error::{Failure, MqttError, explained};
use crate::hosts::first_open;
use crate::socket::{Dialer, Socket};
use crate::timeouts::{CONNECT_TIMEOUT, step};

/// Keep Alive in seconds. Some hosted brokers accept no less.
const KEEP_ALIVE: u16 = 30;

/// The system ends a connection on which TCP gets no byte through for this long. The link itself waits longer for a large message.
const UNACKNOWLEDGED: Duration = Duration::from_secs(60);

/// Maximum size in bytes of a WebSocket message, which is read as a whole. It is above the packet sizes that brokers allow by default.
const LARGEST_MESSAGE: usize = 64 << 20;

pub(super) async fn login(
    runner: &Runner,
    connect: Connect,
) -> Result<(PacketReader, PacketWriter, ConnAck), Failure> {
    let (dialer, connect) = (&Dialer::new(runner)?, &connect);
    first_open(runner, |host, address| async move {
        let socket = dialer.connect(host, address).await?;
        let tcp = match &socket {
            Either::Left(tcp) => tcp,
            Either::Right(tls) => tls.get_ref().0,
        };
        set_user_timeout(tcp, UNACKNOWLEDGED).map_err(|error| explained(&error))?;
        step("logging in", CONNECT_TIMEOUT, greet(runner, host, socket, connect.clone())).await
    })
    .await
}

async fn greet(
    runner: &Runner,
    host: &Host,
    socket: Socket,
    connect: Connect,
) -> Result<(PacketReader, PacketWriter, ConnAck), Failure> {
    let url = &runner.plan.url;
    let stream = if url.websocket {
        let address = host.to_string();
        let address = address.strip_suffix(if url.tls { ":443" } else { ":80" }).unwrap_or(&address);
        let path = format!("/{}", if url.path.is_empty() { "mqtt" } else { &url.path });
        let opened = websocket::open(address, &path, socket, LARGEST_MESSAGE).await;
        Either::Right(opened.map_err(|error| MqttError::NoWebSocket { path, error: error.into() })?.into())
    } else {
        Either::Left(socket)
    };
    let (mut reader, mut writer) = split(stream, connect.version, runner.maximum_packet_size);
    writer.put(&Packet::Connect(connect.into()))?;
    while writer.is_due {
        writer.write().await?;
    }

    let connack = loop {
        reader.read().await?;
        match reader.decode() {
            Ok(None) => {}
            Ok(Some(Packet::ConnAck(connack))) => break *connack,
            _ => return Err(MqttError::NoConnAck.into()),
        }
    };
    match connack.reason {
        ReasonCode::Success => Ok((reader, writer, connack)),
        code => {
            let reply = Reply::new(PacketType::ConnAck, code, false, connack.reason_string.as_ref());
            Err(MqttError::Refused { reply: reply.referring_to(connack.server_reference.as_ref()) }.into())
        }
    }
}

pub(super) fn connect(runner: &Runner, plan: &MqttPlan, asks_for_refusals: bool) -> Result<Connect, Failure> {
    let version = plan.version;
    let string = |text: &str| Utf8String::try_from(text).map_err(|error| explained(&error));
    let mut connect = Connect::new(version, string(runner.plan.client_id(&runner.stream))?);
    connect.clean_start = false;
    connect.keep_alive = KEEP_ALIVE;
    connect.username = runner.plan.url.user.as_deref().map(string).transpose()?;
    connect.password = runner.password()?.map(Into::into);
    connect.will = plan.state_topic.clone().map(|topic| Will {
        qos: plan.maximum_qos.min(QoS::AtLeastOnce),
        retain: plan.retains,
        ..Will::new(topic, "0".into())
    });
    if version.is_v5() {
        // Another Quartet takes a link that does not send this property for one of 0.8.0, which cannot wait.
        let when_full = if asks_for_refusals { "refuse" } else { "wait" };
        let mut properties = vec![(string("when-full")?, string(when_full)?)];
        if plan.asks_for_ids {
            properties.push((string(MESSAGE_ID)?, string("true")?));
        }
        connect.user_properties = UserProperties::new(properties).unwrap_or_default();
        connect.session_expiry = Some(u32::MAX);
        connect.receive_maximum = NonZeroU16::new(UNANSWERED);
        // The link names no Maximum Packet Size, because the other broker would discard a larger message [MQTT-3.1.2-25].
    }
    Ok(connect)
}

/// Logs in under another client id, so that the link's session there stays as it is. Returns what the broker says about itself.
pub(crate) async fn try_out(runner: &Runner, plan: &MqttPlan) -> Result<String, Failure> {
    let own = connect(runner, plan, false)?;
    let client_id = Utf8String::try_from(format!("{}-test", own.client_id.as_str()))
        .map_err(|error| explained(&error))?;
    let (_, mut writer, connack) =
        login(runner, Connect { client_id, clean_start: true, session_expiry: None, will: None, ..own })
            .await?;
    writer.put(&Packet::Disconnect(Disconnect::new(ReasonCode::Success)))?;
    writer.write().await?;
    let terms = Terms::new(plan.version, &connack);
    let risks = terms.risks(plan).into_iter().map(|risk| format!("; {risk}"));
    Ok(format!("the broker lets the link in, {terms}{}", String::from_iter(risks)))
}
