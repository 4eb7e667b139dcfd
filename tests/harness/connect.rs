//! Builds the CONNECT packets of test clients, with control over every field.

use crate::{Version, frame};

/// The fields of a test client's CONNECT. They are public, so that a test can change some of them.
#[derive(Clone, Debug)]
pub struct Connect {
    /// The MQTT version, which determines the protocol name and level.
    pub version: Version,
    /// The Client Identifier. May be empty.
    pub client_id: String,
    /// Clean Start, or Clean Session before 5.0.
    pub clean: bool,
    /// Keep Alive in seconds; 0 turns it off.
    pub keep_alive: u16,
    /// Session Expiry Interval in seconds (5.0 only); `None` leaves the property out.
    pub session_expiry: Option<u32>,
    /// Receive Maximum (5.0 only).
    pub receive_maximum: Option<u16>,
    /// Maximum Packet Size (5.0 only).
    pub maximum_packet_size: Option<u32>,
    /// Further properties as bytes (5.0 only).
    pub more_properties: Vec<u8>,
    /// A Will Message.
    pub will: Option<Will>,
    /// User Name.
    pub user_name: Option<String>,
    /// The password, if CONNECT has one.
    pub password: Option<Vec<u8>>,
}

/// A Will Message.
#[derive(Clone, Debug)]
pub struct Will {
    /// Will Topic.
    pub topic: String,
    /// Will Payload.
    pub payload: Vec<u8>,
    /// Will QoS.
    pub qos: u8,
    /// Will Retain.
    pub retain: bool,
    /// Will Delay Interval in seconds (5.0 only); 0 leaves the property out.
    pub delay: u32,
    /// Further properties as bytes (5.0 only).
    pub more_properties: Vec<u8>,
}

impl Will {
    /// A will that is not retained and not delayed.
    pub fn new(topic: impl Into<String>, payload: impl Into<Vec<u8>>, qos: u8) -> Self {
        Self {
            topic: topic.into(),
            payload: payload.into(),
            qos,
            retain: false,
            delay: 0,
            more_properties: Vec::new(),
        }
    }
}

impl Connect {
    /// A CONNECT for a clean session, which ends with its connection.
    pub fn clean(version: Version, client_id: impl Into<String>) -> Self {
        Self {
            version,
            client_id: client_id.into(),
            clean: true,
            keep_alive: 0,
            session_expiry: None,
            receive_maximum: None,
            maximum_packet_size: None,
            more_properties: Vec::new(),
            will: None,
            user_name: None,
            password: None,
        }
    }

    /// A CONNECT for a persistent session. With MQTT 5.0 its Session Expiry Interval is one hour.
    pub fn kept(version: Version, client_id: impl Into<String>) -> Self {
        Self { clean: false, session_expiry: Some(3600), ..Self::clean(version, client_id) }
    }

    /// Adds a user name and password to this CONNECT.
    pub fn with_login(self, user: impl Into<String>, password: impl Into<Vec<u8>>) -> Self {
        Self { user_name: Some(user.into()), password: Some(password.into()), ..self }
    }

    /// Asks for 0x97 instead of a wait when there is no room for a message (5.0 only).
    pub fn refused_when_full(mut self) -> Self {
        self.more_properties.extend(frame::pair("when-full", "refuse"));
        self
    }

    /// Encodes the CONNECT packet.
    pub fn bytes(&self) -> Vec<u8> {
        let mut flags = 0;
        flags |= u8::from(self.clean) << 1;
        if let Some(will) = &self.will {
            flags |= 0x04 | will.qos << 3 | u8::from(will.retain) << 5;
        }
        flags |= u8::from(self.user_name.is_some()) << 7 | u8::from(self.password.is_some()) << 6;
        let name = if self.version == Version::V31 { "MQIsdp" } else { "MQTT" };
        let mut body = frame::field(name);
        body.extend([self.version.level(), flags]);
        body.extend(self.keep_alive.to_be_bytes());
        if self.version.is_v5() {
            body.extend(frame::properties(&self.property_bytes()));
        }
        body.extend(frame::field(&self.client_id));
        if let Some(will) = &self.will {
            if self.version.is_v5() {
                let delay = [&[0x18][..], &will.delay.to_be_bytes()].concat();
                let delay = if will.delay == 0 { &[][..] } else { &delay };
                body.extend(frame::properties(&[delay, &will.more_properties].concat()));
            }
            body.extend(frame::field(&will.topic));
            body.extend(frame::field(&will.payload));
        }
        body.extend(self.user_name.iter().flat_map(frame::field));
        body.extend(self.password.iter().flat_map(frame::field));
        frame::packet(0x10, &body)
    }

    fn property_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        if let Some(seconds) = self.session_expiry {
            bytes.push(0x11);
            bytes.extend(seconds.to_be_bytes());
        }
        if let Some(maximum) = self.receive_maximum {
            bytes.push(0x21);
            bytes.extend(maximum.to_be_bytes());
        }
        if let Some(maximum) = self.maximum_packet_size {
            bytes.push(0x27);
            bytes.extend(maximum.to_be_bytes());
        }
        bytes.extend_from_slice(&self.more_properties);
        bytes
    }
}
