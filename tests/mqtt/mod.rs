//! MQTT's features on a real cluster. `protocol` has the rules of single packets.

mod bridge;
mod configured;
mod in_one_write;
mod optional;
mod overlapping;
mod packet_ids;
mod qos0;
mod queues;
mod repetitions;
mod retained;
mod shared;
mod slow_readers;
mod sys;
mod topics;
mod undelivered;
mod waiting;
mod websocket;
mod wills;
