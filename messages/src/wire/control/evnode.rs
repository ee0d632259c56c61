//! The messages of `evnode.admin.v1.ControlService`. Its schema describes the fields.

use bytes::Bytes;

messages! {
    /// The highest committed block.
    UnsafeHead {
        block_height: u64 = [uint64, tag = "1"],
        block_hash: Bytes = [bytes = "bytes", tag = "2"],
        timestamp: i64 = [int64, tag = "3"],
    }
    /// A Raft term and the name of its leader.
    LeadershipTerm {
        term: u64 = [uint64, tag = "1"],
        leader_id: String = [string, tag = "2"],
    }
    /// The request of StartSequencer.
    StartSequencerRequest {
        from_unsafe_head: bool = [bool, tag = "1"],
        lease_token: Bytes = [bytes = "bytes", tag = "2"],
        reason: String = [string, tag = "3"],
        requester: String = [string, tag = "4"],
        term: Option<u64> = [uint64, optional, tag = "100"],
        idempotency_key: String = [string, tag = "101"],
    }
    /// The response of StartSequencer.
    StartSequencerResponse {
        activated: bool = [bool, tag = "1"],
        term: Option<LeadershipTerm> = [message, optional, tag = "2"],
        r#unsafe: Option<UnsafeHead> = [message, optional, tag = "3"],
    }
    /// The request of StopSequencer.
    StopSequencerRequest {
        lease_token: Bytes = [bytes = "bytes", tag = "1"],
        force: bool = [bool, tag = "2"],
        reason: String = [string, tag = "3"],
        requester: String = [string, tag = "4"],
        term: Option<u64> = [uint64, optional, tag = "100"],
        idempotency_key: String = [string, tag = "101"],
    }
    /// The response of StopSequencer.
    StopSequencerResponse {
        stopped: bool = [bool, tag = "1"],
    }
    /// The request of PrepareHandoff.
    PrepareHandoffRequest {
        lease_token: Bytes = [bytes = "bytes", tag = "1"],
        target_id: String = [string, tag = "2"],
        reason: String = [string, tag = "3"],
        requester: String = [string, tag = "4"],
        term: Option<u64> = [uint64, optional, tag = "100"],
    }
    /// The response of PrepareHandoff.
    PrepareHandoffResponse {
        handoff_ticket: Bytes = [bytes = "bytes", tag = "1"],
        term: Option<LeadershipTerm> = [message, optional, tag = "2"],
        r#unsafe: Option<UnsafeHead> = [message, optional, tag = "3"],
        target_id: String = [string, tag = "100"],
    }
    /// The request of CompleteHandoff.
    CompleteHandoffRequest {
        handoff_ticket: Bytes = [bytes = "bytes", tag = "1"],
        requester: String = [string, tag = "2"],
        idempotency_key: String = [string, tag = "3"],
    }
    /// The response of CompleteHandoff.
    CompleteHandoffResponse {
        activated: bool = [bool, tag = "1"],
        term: Option<LeadershipTerm> = [message, optional, tag = "2"],
        r#unsafe: Option<UnsafeHead> = [message, optional, tag = "3"],
    }
    /// The response of Health.
    HealthResponse {
        healthy: bool = [bool, tag = "1"],
        block_height: u64 = [uint64, tag = "2"],
        block_hash: Bytes = [bytes = "bytes", tag = "3"],
        peer_count: u64 = [uint64, tag = "4"],
        da_height: u64 = [uint64, tag = "5"],
        last_err: String = [string, tag = "6"],
    }
    /// The response of Status.
    StatusResponse {
        sequencer_active: bool = [bool, tag = "1"],
        build_version: String = [string, tag = "2"],
        leader_hint: String = [string, tag = "3"],
        last_err: String = [string, tag = "4"],
        term: Option<LeadershipTerm> = [message, optional, tag = "5"],
    }
}
