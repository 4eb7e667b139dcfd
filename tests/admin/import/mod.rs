//! Tests `quartet import` against a real Mosquitto, and with a backup in EMQX's format. docs/coming-from.md walks through a complete
//! migration.

mod certificates;
mod differential;
mod emqx;
mod files;
mod retained;
mod sessions;
mod stage;
