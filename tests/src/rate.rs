//! Simulates clocks that run fast or slow.
//!
//! All hosts share one virtual clock (ADR 8), so their timers cannot run at different speeds. However,
//! nearly all timeouts and intervals come from settings. A clock that is 10 % fast is therefore simulated by
//! shortening the node's configured durations accordingly, and by letting its wall clock gain 10 %.
//!
//! This module destructures the settings exhaustively, so that no duration is overlooked. If a setting is
//! added, this module does not compile until it scales the new field or passes it through. Durations that are
//! constants in the actors are not scaled (`docs/internals/testing.md`).

use std::time::Duration;

use baton_actors::availability::da_submitter::batching::Batching;
use baton_actors::availability::{da, da_submitter};
use baton_actors::consensus::raft;
use baton_actors::execution::{driver, engine, syncer};
use baton_actors::leadership::supervisor;
use baton_actors::leadership::supervisor::peers::Times;
use baton_actors::production::sequencer::forward;
use baton_actors::production::{executor, inbox, reaper, sequencer};
use baton_actors::retention::keeping::BackfillConfig;
use baton_wiring::wiring::Settings;

const MILLION: i128 = 1_000_000;

/// The speed of a clock relative to true time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rate {
    /// Deviation in parts per million. Positive values mean a fast clock.
    pub ppm: i64,
}

impl Rate {
    /// Converts a duration in true time to the duration that this clock measures.
    #[must_use]
    pub fn counted(self, time: Duration) -> Duration {
        scaled(time, MILLION + i128::from(self.ppm), MILLION)
    }

    /// Converts a duration measured by this clock to true time.
    #[must_use]
    pub fn takes(self, counted: Duration) -> Duration {
        scaled(counted, MILLION, MILLION + i128::from(self.ppm))
    }

    /// Converts the durations in a node's settings to true time. This includes the DA block time, which the
    /// node also measures with its own clock.
    pub(crate) fn settings(self, settings: Settings) -> Settings {
        if self == Self::default() {
            return settings;
        }
        let Settings {
            raft,
            sequencer,
            engine,
            executor,
            reaper,
            da,
            da_submitter,
            syncer,
            backfill,
            supervisor,
            signer,
            p2p,
            inbox,
            snapshots,
            keep_blocks,
            reads,
        } = settings;
        Settings {
            raft: self.raft(raft),
            sequencer: self.sequencer(sequencer),
            engine: self.engine(engine),
            executor: self.executor(executor),
            reaper: reaper.map(|reaper| self.reaper(reaper)),
            da: self.da(da),
            da_submitter: self.da_submitter(da_submitter),
            syncer: self.syncer(syncer),
            backfill: self.backfill(backfill),
            supervisor: self.supervisor(supervisor),
            // The `signer` and `p2p` settings are not scaled. The signer has no timeouts, and the
            // peer-to-peer timers do not affect leadership.
            signer,
            p2p,
            inbox: inbox.map(|inbox| self.inbox(inbox)),
            snapshots: snapshots.map(|snapshots| self.snapshots(snapshots)),
            keep_blocks,
            reads: reads.map(|reads| baton_actors::execution::barrier::Config {
                timeout: self.takes(reads.timeout),
                ..reads
            }),
        }
    }

    fn snapshots(self, config: driver::snapshots::Config) -> driver::snapshots::Config {
        let driver::snapshots::Config { min_gain, reply_within, look_every, attempts, together } = config;
        driver::snapshots::Config {
            min_gain,
            reply_within: self.takes(reply_within),
            look_every: self.takes(look_every),
            together,
            attempts,
        }
    }

    fn raft(self, config: raft::Config) -> raft::Config {
        let raft::Config {
            member,
            settings,
            heartbeat_interval,
            election_timeout_min,
            election_timeout_max,
            snapshot_after,
            keep_entries,
            keep_bytes,
            finalize_after,
            bootstrap,
            fresh_cluster,
            question_within,
            reopen_after,
            longest_pause,
        } = config;
        raft::Config {
            member,
            settings,
            heartbeat_interval: self.takes(heartbeat_interval),
            election_timeout_min: self.takes(election_timeout_min),
            election_timeout_max: self.takes(election_timeout_max),
            snapshot_after,
            keep_entries,
            keep_bytes,
            finalize_after: self.takes(finalize_after),
            bootstrap,
            fresh_cluster,
            question_within: self.takes(question_within),
            reopen_after: self.takes(reopen_after),
            longest_pause: self.takes(longest_pause),
        }
    }

    fn sequencer(self, config: sequencer::Config) -> sequencer::Config {
        let sequencer::Config {
            max_txs,
            max_bytes,
            max_tx_bytes,
            replay_window,
            max_waiting,
            longest_wait,
            awaits_cluster,
            forward,
            quorum_within,
        } = config;
        let forward = {
            let forward::Config { max_txs, max_bytes, reply_within, again_after, first_pause, longest_pause } =
                forward;
            forward::Config {
                max_txs,
                max_bytes,
                reply_within: self.takes(reply_within),
                again_after: self.takes(again_after),
                first_pause: self.takes(first_pause),
                longest_pause: self.takes(longest_pause),
            }
        };
        let longest_wait = self.takes(longest_wait);
        sequencer::Config {
            max_txs,
            max_bytes,
            max_tx_bytes,
            replay_window,
            max_waiting,
            longest_wait,
            awaits_cluster,
            forward,
            quorum_within: self.takes(quorum_within),
        }
    }

    fn engine(self, config: engine::Config) -> engine::Config {
        let engine::Config { call_timeout, max_waiting, results_kept, hints } = config;
        engine::Config { call_timeout: self.takes(call_timeout), max_waiting, results_kept, hints }
    }

    fn executor(self, config: executor::Config) -> executor::Config {
        let executor::Config {
            block_time,
            lazy,
            lazy_interval,
            max_bytes,
            max_da_backlog,
            max_da_bytes,
            reply_within,
            retry_after,
            record_signature_after,
            signs_ahead,
            max_unsigned,
            rising_seconds,
        } = config;
        executor::Config {
            block_time: self.takes(block_time),
            lazy,
            lazy_interval: self.takes(lazy_interval),
            max_bytes,
            max_da_backlog,
            max_da_bytes,
            reply_within: self.takes(reply_within),
            retry_after: self.takes(retry_after),
            record_signature_after: self.takes(record_signature_after),
            signs_ahead,
            max_unsigned,
            rising_seconds,
        }
    }

    fn reaper(self, config: reaper::Config) -> reaper::Config {
        let reaper::Config { interval, longest_pause, reply_within, max_bytes } = config;
        reaper::Config {
            interval: self.takes(interval),
            longest_pause: self.takes(longest_pause),
            reply_within: self.takes(reply_within),
            max_bytes,
        }
    }

    fn da(self, config: da::Config) -> da::Config {
        let da::Config { request_timeout, submits_in_flight, reads_in_flight, block_time } = config;
        da::Config {
            request_timeout: self.takes(request_timeout),
            submits_in_flight,
            reads_in_flight,
            block_time: self.takes(block_time),
        }
    }

    fn da_submitter(self, config: da_submitter::Config) -> da_submitter::Config {
        let da_submitter::Config {
            header_namespace,
            data_namespace,
            data_key_from,
            signer,
            batching,
            max_bytes,
            max_blobs,
            interval,
            da_block_time,
            submit_within,
            reply_within,
            pool_blocks,
            gas_price,
        } = config;
        let batching = {
            let Batching { strategy, enough_bytes, max_delay, min_items, most_waiting } = batching;
            Batching { strategy, enough_bytes, max_delay: self.takes(max_delay), min_items, most_waiting }
        };
        da_submitter::Config {
            header_namespace,
            data_namespace,
            data_key_from,
            signer,
            batching,
            max_bytes,
            max_blobs,
            interval: self.takes(interval),
            da_block_time: self.takes(da_block_time),
            submit_within: self.takes(submit_within),
            reply_within: self.takes(reply_within),
            pool_blocks,
            gas_price,
        }
    }

    fn syncer(self, config: syncer::Config) -> syncer::Config {
        let syncer::Config { reply_within, retry_after, log_every, executes } = config;
        syncer::Config {
            reply_within: self.takes(reply_within),
            retry_after: self.takes(retry_after),
            log_every,
            executes,
        }
    }

    fn backfill(self, config: BackfillConfig) -> BackfillConfig {
        let BackfillConfig { max_bytes, reply_within, first_pause, longest_pause, log_every } = config;
        BackfillConfig {
            max_bytes,
            reply_within: self.takes(reply_within),
            first_pause: self.takes(first_pause),
            longest_pause: self.takes(longest_pause),
            log_every: self.takes(log_every),
        }
    }

    fn supervisor(self, config: supervisor::Config) -> supervisor::Config {
        let supervisor::Config {
            look_after,
            times,
            witness,
            begins_after,
            rpc,
            intake,
            settings,
            disk_limit,
            stalled_after,
            da_limit,
            da_every,
            hand_over_within,
            stop_within,
            reply_within,
        } = config;
        let Times { heartbeat, election_min, election_max } = times;
        let times = Times {
            heartbeat: self.takes(heartbeat),
            election_min: self.takes(election_min),
            election_max: self.takes(election_max),
        };
        supervisor::Config {
            look_after: self.takes(look_after),
            times,
            witness,
            begins_after,
            rpc,
            intake,
            settings,
            disk_limit: self.takes(disk_limit),
            stalled_after: self.takes(stalled_after),
            da_limit: self.takes(da_limit),
            da_every: self.takes(da_every),
            hand_over_within: self.takes(hand_over_within),
            stop_within: self.takes(stop_within),
            reply_within: self.takes(reply_within),
        }
    }

    fn inbox(self, config: inbox::Config) -> inbox::Config {
        let inbox::Config { namespace, max_tx_bytes, max_bytes, max_txs, da_block_time, reply_within } =
            config;
        inbox::Config {
            namespace,
            max_tx_bytes,
            max_bytes,
            max_txs,
            da_block_time: self.takes(da_block_time),
            reply_within: self.takes(reply_within),
        }
    }
}

fn scaled(time: Duration, by: i128, of: i128) -> Duration {
    let nanoseconds = i128::try_from(time.as_nanos()).unwrap_or(i128::MAX / MILLION / 2);
    let scaled = nanoseconds.saturating_mul(by) / of;
    Duration::from_nanos(u64::try_from(scaled).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fast_clock_measures_more_time_and_its_timeouts_expire_earlier() {
        let (fast, slow) = (Rate { ppm: 100_000 }, Rate { ppm: -100_000 });
        let second = Duration::from_secs(1);
        assert_eq!((fast.counted(second).as_millis(), slow.counted(second).as_millis()), (1_100, 900));
        assert_eq!((fast.takes(second).as_millis(), slow.takes(second).as_millis()), (909, 1_111));
        assert_eq!(Rate::default().takes(Duration::MAX.min(second)), second);
        assert_eq!(Rate { ppm: 100 }.counted(second), Duration::from_micros(1_000_100));
    }
}
