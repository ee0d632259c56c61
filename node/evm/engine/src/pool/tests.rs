//! Tests of the pool's actor, between a fake sequencer and the real engine.

mod abuse;
mod amsterdam;
mod deployers;
mod displacement;
mod fees;
mod market;
mod rig;
mod rules;
mod safe;
mod seeded;
mod sender_list;
