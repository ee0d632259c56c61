//! The messages of `baton.admin.v1.AdminService`. Its schema describes the fields.

use bytes::Bytes;

use super::Json;

commands! {
    /// A command without arguments.
    Request {}
    /// The request of HandOff.
    HandOffRequest {
        to: String = [string, tag = "1"],
    }
    /// The request of Stop.
    StopRequest {
        force: bool = [bool, tag = "1"],
    }
    /// The request of LogLevel.
    LogLevelRequest {
        to: String = [string, tag = "1"],
    }
    /// The first and the last block to post again.
    RepostRequest {
        from: u64 = [uint64, tag = "1"],
        to: u64 = [uint64, tag = "2"],
    }
    /// The request of ImportTransactions.
    ImportTransactionsRequest {
        txs: Vec<Bytes> = [bytes = "bytes", repeated, tag = "1"],
        since: Option<u64> = [uint64, optional, tag = "2"],
    }
    /// The request of DropTransactions.
    DropTransactionsRequest {
        ids: Vec<Bytes> = [bytes = "bytes", repeated, tag = "1"],
    }
    /// The member whose settings become the cluster's.
    AdoptSettingsRequest {
        name: String = [string, tag = "1"],
        force: bool = [bool, tag = "2"],
    }
    /// The name and cluster address of a new learner.
    AddRequest {
        name: String = [string, tag = "1"],
        address: String = [string, tag = "2"],
        version: Option<u64> = [uint64, optional, tag = "10"],
        force: bool = [bool, tag = "11"],
        dry_run: bool = [bool, tag = "12"],
    }
    /// The learners that become voters.
    PromoteRequest {
        names: Vec<String> = [string, repeated, tag = "1"],
        version: Option<u64> = [uint64, optional, tag = "10"],
        force: bool = [bool, tag = "11"],
        dry_run: bool = [bool, tag = "12"],
    }
    /// The member to demote or remove.
    MemberRequest {
        name: String = [string, tag = "1"],
        version: Option<u64> = [uint64, optional, tag = "10"],
        force: bool = [bool, tag = "11"],
        dry_run: bool = [bool, tag = "12"],
    }
    /// The voter to remove, and the learner that takes its place.
    ReplaceRequest {
        old: String = [string, tag = "1"],
        new: String = [string, tag = "2"],
        version: Option<u64> = [uint64, optional, tag = "10"],
        force: bool = [bool, tag = "11"],
        dry_run: bool = [bool, tag = "12"],
    }
    /// Any command of the admin socket.
    ExecuteRequest {
        command: Option<Json> = [message, optional, tag = "1"],
    }
}

messages! {
    /// A JSON document, as the admin socket returns it.
    Document {
        document: Option<Json> = [message, optional, tag = "1"],
    }
    /// The new leader and its term.
    HandOffResponse {
        to: String = [string, tag = "1"],
        term: u64 = [uint64, tag = "2"],
    }
    /// The active log filter.
    LogLevelResponse {
        now: String = [string, tag = "1"],
    }
    /// The first and the last block that will be posted again.
    RepostResponse {
        from: u64 = [uint64, tag = "1"],
        to: u64 = [uint64, tag = "2"],
    }
    /// The height of the snapshot, which is written after the response.
    TakeSnapshotResponse {
        height: u64 = [uint64, tag = "1"],
    }
    /// The request of ListQueue.
    ListQueueRequest {
        from: u64 = [uint64, tag = "1"],
        limit: u64 = [uint64, tag = "2"],
    }
    /// A transaction and its position in the queue.
    QueuedTransaction {
        position: u64 = [uint64, tag = "1"],
        tx: Bytes = [bytes = "bytes", tag = "2"],
    }
    /// A part of the queue.
    ListQueueResponse {
        chain_id: String = [string, tag = "1"],
        engine: String = [string, tag = "2"],
        since: u64 = [uint64, tag = "3"],
        txs: Vec<QueuedTransaction> = [message, repeated, tag = "4"],
        next: Option<u64> = [uint64, optional, tag = "5"],
    }
    /// The result for one transaction.
    Outcome {
        outcome: String = [string, tag = "1"],
        height: u64 = [uint64, tag = "2"],
        reason: String = [string, tag = "3"],
    }
    /// One result per transaction, in the order of the request.
    Outcomes {
        outcomes: Vec<Outcome> = [message, repeated, tag = "1"],
    }
    /// The revision of the settings record.
    AdoptSettingsResponse {
        revision: u64 = [uint64, tag = "1"],
    }
    /// The names of a cluster's members.
    Members {
        voters: Vec<String> = [string, repeated, tag = "1"],
        learners: Vec<String> = [string, repeated, tag = "2"],
    }
    /// The config version. A dry run also lists the members before and after the change.
    ChangeResponse {
        version: u64 = [uint64, tag = "1"],
        before: Option<Members> = [message, optional, tag = "2"],
        after: Option<Members> = [message, optional, tag = "3"],
    }
    /// The answer of the admin socket. A refusal is an error instead.
    ExecuteResponse {
        answer: Option<Json> = [message, optional, tag = "1"],
    }
}
