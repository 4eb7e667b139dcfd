//! `quartet import` against a real Mosquitto, and with a backup in the form of EMQX. docs/coming-from.md moves a whole plant.

mod certificates;
mod differential;
mod emqx;
mod files;
mod retained;
mod sessions;
mod stage;
