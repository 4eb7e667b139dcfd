//! UNSUBSCRIBE: a client ends subscriptions (MQTT 5.0 section 3.10).

use alloc::vec::Vec;

use crate::properties::{PropertyBlock, UserPropertiesReader, id};
use crate::reader::PacketReader;
use crate::subscribe::{MAX_FILTERS, UnreadFilters, put_filter, read_filter};
use crate::topic_filter::InvalidTopicFilter;
use crate::writer::ByteSink;
use crate::{PacketId, PacketProblem, TopicFilter, UserProperties, Version};

/// An UNSUBSCRIBE packet. It has at least one filter `[MQTT-3.10.3-2]`; only the first [`MAX_FILTERS`] are processed.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Unsubscribe {
    /// Packet identifier, repeated by UNSUBACK.
    pub packet_id: PacketId,
    /// The filters, in order; an invalid one is answered with 0x8F.
    pub filters: Vec<Result<TopicFilter, InvalidTopicFilter>>,
    /// The filters after the first [`MAX_FILTERS`]; UNSUBACK has a reason code for each of them too.
    pub beyond: UnreadFilters,
    /// User Properties, in order; 5.0 only.
    pub user_properties: UserProperties,
}

impl Unsubscribe {
    pub(crate) fn decode(version: Version, reader: &mut PacketReader) -> Result<Self, PacketProblem> {
        let mut unsubscribe = Self {
            packet_id: reader.packet_id()?,
            filters: Vec::new(),
            beyond: UnreadFilters::default(),
            user_properties: UserProperties::default(),
        };
        if version.is_v5() {
            unsubscribe.user_properties = read_user_properties(reader)?;
        }
        while !reader.is_at_end() {
            if unsubscribe.filters.len() == MAX_FILTERS {
                unsubscribe.beyond = UnreadFilters::read(reader, |reader| read_filter(reader).map(drop))?;
                break;
            }
            unsubscribe.filters.push(read_filter(reader)?);
        }
        if unsubscribe.filters.is_empty() {
            return Err(PacketProblem::NoFilter);
        }
        Ok(unsubscribe)
    }

    pub(crate) fn put(&self, version: Version, out: &mut dyn ByteSink) {
        out.u16(self.packet_id.get());
        if version.is_v5() {
            out.property_block(&|out| out.put(self.user_properties.as_bytes()));
        }
        for filter in &self.filters {
            put_filter(filter, out);
        }
        out.put(self.beyond.as_bytes());
    }
}

fn read_user_properties(reader: &mut PacketReader) -> Result<UserProperties, PacketProblem> {
    let mut block = PropertyBlock::read(reader)?;
    let mut user_properties = UserPropertiesReader::default();
    while let Some(id) = block.next_id()? {
        match id {
            id::USER_PROPERTY => user_properties.read(&mut block)?,
            _ => return Err(block.not_allowed()),
        }
    }
    Ok(user_properties.finish(&block))
}
