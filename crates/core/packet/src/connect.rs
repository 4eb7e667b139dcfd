//! CONNECT: the first packet of a client (MQTT 5.0 section 3.1).

use core::fmt;
use core::num::{NonZeroU16, NonZeroU32};

use bytes::Bytes;

use crate::encode::check_binary;
use crate::properties::{PropertyBlock, UserPropertiesReader, id};
use crate::reader::PacketReader;
use crate::writer::ByteSink;
use crate::{EncodeError, PacketProblem, PacketType, QoS, UserProperties, Utf8String, Version, Will};

/// Bits of the connect flags (section 3.1.2.3). [`Will`] sets its own bits.
mod flag {
    pub(super) const RESERVED: u8 = 0x01;
    pub(super) const CLEAN_START: u8 = 0x02;
    pub(super) const WILL: u8 = 0x04;
    pub(super) const WILL_QOS: u8 = 0x18;
    pub(super) const WILL_RETAIN: u8 = 0x20;
    pub(super) const PASSWORD: u8 = 0x40;
    pub(super) const USERNAME: u8 = 0x80;
}

/// The bit that a Mosquitto bridge sets in the protocol level to identify itself (`try_private`). It is not part of any MQTT standard.
const BRIDGE: u8 = 0x80;

/// A CONNECT packet. Fields that its MQTT version lacks are `None` or have the MQTT 5.0 default.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Connect {
    /// Protocol version, from protocol name and level. It holds for the whole connection.
    pub version: Version,
    /// Whether the client identifies itself as a bridge from another broker. Only before MQTT 5.0, which uses subscription options instead.
    pub bridge: bool,
    /// Clean Start; called Clean Session before 5.0.
    pub clean_start: bool,
    /// Keep Alive in seconds; 0 turns it off.
    pub keep_alive: u16,
    /// Client Identifier. If it is empty, a 5.0 server chooses one, and a 3.1.1 server does so with Clean Session; otherwise the server
    /// answers with return code 2 `[MQTT3-3.1.3-8]`. The decoder leaves that check to the server.
    pub client_id: Utf8String,
    /// The message that is published if the connection ends without a normal DISCONNECT.
    pub will: Option<Will>,
    /// The User Name, if the client sent one.
    pub username: Option<Utf8String>,
    /// Password; before 5.0 only with a user name `[MQTT3-3.1.2-22]`.
    pub password: Option<Bytes>,
    /// Session Expiry Interval in seconds; `u32::MAX` never expires, absent is 0.
    pub session_expiry: Option<u32>,
    /// Receive Maximum; absent is 65 535.
    pub receive_maximum: Option<NonZeroU16>,
    /// Maximum Packet Size in bytes, fixed header included; absent is no limit.
    pub maximum_packet_size: Option<NonZeroU32>,
    /// Topic Alias Maximum; 0, the default, allows none.
    pub topic_alias_maximum: u16,
    /// Request Response Information; default `false`.
    pub request_response_information: bool,
    /// Request Problem Information; default `true`.
    pub request_problem_information: bool,
    /// User Properties, in order.
    pub user_properties: UserProperties,
    /// The Authentication Method, which requests enhanced authentication.
    pub authentication_method: Option<Utf8String>,
    /// Authentication Data; never without a method.
    pub authentication_data: Option<Bytes>,
}

impl Connect {
    /// A CONNECT with Clean Start and no keep alive.
    pub fn new(version: Version, client_id: Utf8String) -> Self {
        Self {
            version,
            bridge: false,
            clean_start: true,
            keep_alive: 0,
            client_id,
            will: None,
            username: None,
            password: None,
            session_expiry: None,
            receive_maximum: None,
            maximum_packet_size: None,
            topic_alias_maximum: 0,
            request_response_information: false,
            request_problem_information: true,
            user_properties: UserProperties::default(),
            authentication_method: None,
            authentication_data: None,
        }
    }

    /// Reads protocol name and level, on which the format of the rest depends. Also returns whether the client is a bridge.
    pub(crate) fn decode_version(reader: &mut PacketReader) -> Result<(Version, bool), PacketProblem> {
        let name = reader.binary("protocol name")?;
        let named = |version: &Version| name == version.protocol_name();
        if !Version::ALL.iter().any(named) {
            return Err(PacketProblem::ProtocolName);
        }
        let level = reader.u8("protocol level")?;
        let bridge = level & BRIDGE != 0;
        let version = Version::from_level(level & !BRIDGE)
            .filter(|version| named(version) && !(bridge && version.is_v5()));
        version.map(|version| (version, bridge)).ok_or(PacketProblem::ProtocolLevel(level))
    }

    /// Decodes the rest of a CONNECT, after the protocol name and level.
    pub(crate) fn decode(version: Version, reader: &mut PacketReader) -> Result<Self, PacketProblem> {
        let flags = reader.u8("connect flags")?;
        let will_qos = check_flags(flags, version)?;
        let keep_alive = reader.u16("keep alive")?;
        let mut connect = Self::new(version, Utf8String::default());
        connect.clean_start = flags & flag::CLEAN_START != 0;
        connect.keep_alive = keep_alive;
        if version.is_v5() {
            connect.read_properties(reader)?;
        }
        connect.client_id = reader.string("client identifier")?;
        if flags & flag::WILL != 0 {
            let retain = flags & flag::WILL_RETAIN != 0;
            connect.will = Some(Will::decode(will_qos, retain, version, reader)?);
        }
        // MQTT 3.1 allows the packet to end even though a flag announces a user name or password: the Remaining Length takes precedence.
        let missing = |reader: &PacketReader| version == Version::V3_1 && reader.is_at_end();
        if flags & flag::USERNAME != 0 && !missing(reader) {
            connect.username = Some(reader.string("user name")?);
        }
        if flags & flag::PASSWORD != 0 && !missing(reader) {
            connect.password = Some(reader.binary("password")?);
        }
        reader.finish()?;
        Ok(connect)
    }

    fn read_properties(&mut self, reader: &mut PacketReader) -> Result<(), PacketProblem> {
        let mut block = PropertyBlock::read(reader)?;
        let mut user_properties = UserPropertiesReader::default();
        while let Some(id) = block.next_id()? {
            match id {
                id::SESSION_EXPIRY_INTERVAL => self.session_expiry = Some(block.u32()?),
                id::RECEIVE_MAXIMUM => self.receive_maximum = Some(block.nonzero_u16()?),
                id::MAXIMUM_PACKET_SIZE => self.maximum_packet_size = Some(block.nonzero_u32()?),
                id::TOPIC_ALIAS_MAXIMUM => self.topic_alias_maximum = block.u16()?,
                id::REQUEST_RESPONSE_INFORMATION => {
                    self.request_response_information = block.flag()?;
                }
                id::REQUEST_PROBLEM_INFORMATION => {
                    self.request_problem_information = block.flag()?;
                }
                id::USER_PROPERTY => user_properties.read(&mut block)?,
                id::AUTHENTICATION_METHOD => {
                    self.authentication_method = Some(block.string("authentication method")?);
                }
                id::AUTHENTICATION_DATA => {
                    self.authentication_data = Some(block.binary("authentication data")?);
                }
                _ => return Err(block.not_allowed()),
            }
        }
        if self.authentication_data.is_some() && self.authentication_method.is_none() {
            return Err(PacketProblem::AuthenticationDataWithoutMethod);
        }
        self.user_properties = user_properties.finish(&block);
        Ok(())
    }

    pub(crate) fn check(&self) -> Result<(), EncodeError> {
        if !self.version.is_v5() && self.password.is_some() && self.username.is_none() {
            return Err(EncodeError::PasswordWithoutUserName);
        }
        if self.authentication_data.is_some() && self.authentication_method.is_none() {
            return Err(EncodeError::NoAuthenticationMethod(PacketType::Connect));
        }
        check_binary("password", self.password.as_deref())?;
        check_binary("authentication data", self.authentication_data.as_deref())?;
        self.will.as_ref().map_or(Ok(()), Will::check)
    }

    /// Writes the packet in the format of its `version`.
    pub(crate) fn put(&self, out: &mut dyn ByteSink) {
        out.binary(self.version.protocol_name().as_bytes());
        out.u8(self.version.level() | if self.bridge && !self.version.is_v5() { BRIDGE } else { 0 });
        let mut flags = self.will.as_ref().map_or(0, Will::flags);
        for (bit, is_set) in [
            (flag::CLEAN_START, self.clean_start),
            (flag::PASSWORD, self.password.is_some()),
            (flag::USERNAME, self.username.is_some()),
        ] {
            flags |= if is_set { bit } else { 0 };
        }
        out.u8(flags);
        out.u16(self.keep_alive);
        if self.version.is_v5() {
            out.property_block(&|out| self.put_properties(out));
        }
        out.string(&self.client_id);
        if let Some(will) = &self.will {
            will.put(self.version, out);
        }
        if let Some(username) = &self.username {
            out.string(username);
        }
        if let Some(password) = &self.password {
            out.binary(password);
        }
    }

    fn put_properties(&self, out: &mut dyn ByteSink) {
        out.u32_property(id::SESSION_EXPIRY_INTERVAL, self.session_expiry);
        out.u16_property(id::RECEIVE_MAXIMUM, self.receive_maximum.map(NonZeroU16::get));
        let maximum_packet_size = self.maximum_packet_size.map(NonZeroU32::get);
        out.u32_property(id::MAXIMUM_PACKET_SIZE, maximum_packet_size);
        let topic_alias_maximum = Some(self.topic_alias_maximum).filter(|&maximum| maximum > 0);
        out.u16_property(id::TOPIC_ALIAS_MAXIMUM, topic_alias_maximum);
        let response = self.request_response_information;
        out.flag_property(id::REQUEST_RESPONSE_INFORMATION, response, false);
        let problem = self.request_problem_information;
        out.flag_property(id::REQUEST_PROBLEM_INFORMATION, problem, true);
        out.put(self.user_properties.as_bytes());
        out.string_property(id::AUTHENTICATION_METHOD, self.authentication_method.as_ref());
        out.binary_property(id::AUTHENTICATION_DATA, self.authentication_data.as_ref());
    }
}

/// Refuses combinations of connect flags that the standard forbids; returns the Will QoS. Flags that 3.1 does not use may have any value in
/// 3.1.
fn check_flags(flags: u8, version: Version) -> Result<QoS, PacketProblem> {
    let is_strict = version != Version::V3_1;
    if flags & flag::RESERVED != 0 && is_strict {
        return Err(PacketProblem::ReservedConnectFlag);
    }
    if flags & flag::WILL == 0 {
        if flags & (flag::WILL_QOS | flag::WILL_RETAIN) != 0 && is_strict {
            return Err(PacketProblem::WillFlags);
        }
        return check_password_flag(flags, version).map(|()| QoS::AtMostOnce);
    }
    check_password_flag(flags, version)?;
    let will_qos = (flags & flag::WILL_QOS) >> 3;
    QoS::from_u8(will_qos).ok_or(PacketProblem::Qos3("connect flags"))
}

fn check_password_flag(flags: u8, version: Version) -> Result<(), PacketProblem> {
    if !version.is_v5() && flags & flag::PASSWORD != 0 && flags & flag::USERNAME == 0 {
        return Err(PacketProblem::PasswordWithoutUserName);
    }
    Ok(())
}

impl fmt::Debug for Connect {
    /// Password and authentication data are secrets: only their presence is shown.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connect")
            .field("version", &self.version)
            .field("bridge", &self.bridge)
            .field("clean_start", &self.clean_start)
            .field("keep_alive", &self.keep_alive)
            .field("client_id", &self.client_id)
            .field("will", &self.will)
            .field("username", &self.username)
            .field("password", &self.password.as_ref().map(|_| "***"))
            .field("session_expiry", &self.session_expiry)
            .field("receive_maximum", &self.receive_maximum)
            .field("maximum_packet_size", &self.maximum_packet_size)
            .field("topic_alias_maximum", &self.topic_alias_maximum)
            .field("request_response_information", &self.request_response_information)
            .field("request_problem_information", &self.request_problem_information)
            .field("user_properties", &self.user_properties)
            .field("authentication_method", &self.authentication_method)
            .field("authentication_data", &self.authentication_data.as_ref().map(|_| "***"))
            .finish()
    }
}
