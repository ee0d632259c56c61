//! Every released path, field and variant. scripts/public-paths.py appends to this file. Never edit it: see README.md.

#[rustfmt::skip]
#[allow(unused)]
const _: () = {
    { use baton::{actors, admin, app, backup, body, catch_up, chain_tool, cli, cluster, config, control, dev_da, devnet, disk, doctor, exit, explorer, failpoints, following, genesis, home, import, init, inquiry, keys, kv_http, load, logging, memory, messages, metrics, namespaces, p2p, plan, profile, record, recover, rpc, run, run_with, service, start, status, storage, store_tool, tls_tool, wiring, witness}; }
    { use baton::admin::{Admin, BindError, Config, Links, Metrics, access, answer, call, checkpoint, client, history, key_proof, keys, protocol, queue, roster, routing, show, socket, status, tickets}; }
    { use baton::admin::access::{authorise, required_role}; }
    { use baton::admin::answer::{AdminService, Desk, Links, Patience, Peer, Timeouts}; }
    { use baton::admin::call::{Call}; }
    { use baton::admin::checkpoint::{Checkpoints}; }
    { use baton::admin::client::{Error, ask, ask_line, ask_with, reply_timeout}; }
    { use baton::admin::history::{Histories, describe, last_copy, notes}; }
    { use baton::admin::key_proof::{PATH, Reply, Request, SIGN_WITHIN}; }
    { use baton::admin::keys::{Holder, KeyStatus, Keys, KeysStatus, NotReady, SignedBlock, Signing, Unable}; }
    { use baton::admin::protocol::{Answer, Change, Command, Head, Kind, LONGEST, MAX_LINE_BYTES, Prepared, Refusal, Request, Response, VERSION}; }
    { use baton::admin::queue::{Hex, MAX_DROP_TXS, MAX_PAGE_TXS, MAX_TXS_LINE_BYTES, Outcome, PAGE_BYTES, Page, Position, Queue, export}; }
    { use baton::admin::roster::{PATH, Reply, Request}; }
    { use baton::admin::routing::{Control}; }
    { use baton::admin::show::{HEADINGS, page}; }
    { use baton::admin::socket::{Admin, BindError, Config, Metrics}; }
    { use baton::admin::status::{Behind, Da, Difference, Leader, Line, Status, behind, da_trouble, differences, leader, lost_quorum, status}; }
    { use baton::admin::tickets::{TICKET_LIFETIME}; }
    { use baton::app::{Admit, App, BlockFees, ChainFile, EngineProbe, Fault, Intake, KV, MakeExplorer, MakeTx, Opened, Reads, Register, Serve, Site, Stage, StoppedEngine, claim, describe, engine, engine_api, evm, find, grpc, keeps_state_in_store, make_tx, names, pool, register, stopped_engine}; }
    { use baton::app::describe::{Ethereum, describe, is_ethereum}; }
    { use baton::app::engine_api::{EngineApi, config}; }
    { use baton::app::evm::{EvmApp, chain_of}; }
    { use baton::app::grpc::{GrpcEngine, NAME, address, connection, execution}; }
    { use baton::app::grpc::connection::{Address, CallError, Connection, LONGEST_ANSWER}; }
    { use baton::app::grpc::execution::{Config, Remote}; }
    { use baton::app::pool::{actor}; }
    { use baton::backup::{BackupArgs, BackupCommand, CreateArgs, RestoreArgs, download, drill, run}; }
    { use baton::backup::drill::{DrillArgs, run}; }
    { use baton::body::{Budget, Held, Unread, Unsent}; }
    { use baton::catch_up::{CatchUp, Links, plan}; }
    { use baton::catch_up::plan::{Decision, Guarded, Heads, Look, Observation, Plan, Seen, Wait}; }
    { use baton::chain_tool::{ChainArgs, ChainCommand, SetArgs, proposer, run}; }
    { use baton::chain_tool::proposer::{AdminKey, Precompile, print_call, prove}; }
    { use baton::cli::{args, cluster, da, force, main, net_info, place, queue, rotation, snapshot, timing, tools, version, wait}; }
    { use baton::cli::args::{CleanArgs, Cli, Command, ConfigArgs, ConfigCommand, DaArgs, KeysArgs, KeysCommand, NodeArgs, RollbackArgs, StoreArgs, StoreCommand, TlsArgs}; }
    { use baton::cli::cluster::{ChangeOptions, ClusterArgs, ClusterCommand, HandOffArgs, How, LogLevelArgs, PauseArgs, StopArgs, cluster, hand_off, log_level, pause, resume, stop}; }
    { use baton::cli::da::{DaCommand, move_chain, repost}; }
    { use baton::cli::force::{ForceArgs, run}; }
    { use baton::cli::net_info::{NetInfoArgs, Output, run}; }
    { use baton::cli::place::{NodeArgs, StoppedNode, absolute_paths, home, home_to_write, open_options, put_file, republished}; }
    { use baton::cli::place::republished::{in_force}; }
    { use baton::cli::queue::{DropArgs, ExportArgs, ImportArgs, ListArgs, QueueArgs, QueueCommand, run}; }
    { use baton::cli::rotation::{MemberArgs, RotateArgs, RotationCommand}; }
    { use baton::cli::snapshot::{SnapshotArgs, SnapshotCommand, create, run}; }
    { use baton::cli::timing::{TimingArgs, run}; }
    { use baton::cli::tools::{config, inspect, keys, rollback, unsafe_clean}; }
    { use baton::cli::wait::{WaitArgs, wait}; }
    { use baton::cluster::{Audit, ClassLimits, Cluster, Config, FileBootStore, FileLives, Identity, Limits, ListenError, MemoryBootStore, MemoryLives, Metrics, Net, Parts, Refused, Security, Tcp, boots, certificates, frame, hello, inquiry, issuing, limits, lives, metrics, net, refusals, security, tls}; }
    { use baton::cluster::boots::{Boot, BootRecords, BootStore, FileBootStore, FileLives, Life, Lives, MemoryBootStore, MemoryLives, Seen, judge}; }
    { use baton::cluster::certificates::{CertificateInfo, Said, read_certificate, read_certificates}; }
    { use baton::cluster::frame::{Frame, FrameError, Frames}; }
    { use baton::cluster::hello::{Cause, Expected, Hello, PROTOCOL, Refusal}; }
    { use baton::cluster::inquiry::{Inquirer, Session}; }
    { use baton::cluster::issuing::{Pair, Validity, make_authority, make_client, make_node}; }
    { use baton::cluster::limits::{ClassLimits, Limits}; }
    { use baton::cluster::lives::{Boot, BootRecords, BootStore, FileBootStore, FileLives, Life, Lives, MemoryBootStore, MemoryLives, Seen, judge}; }
    { use baton::cluster::metrics::{By, CallLabels, ClassLabel, Metrics, RefusedLabels, ReloadLabels, WayLabels}; }
    { use baton::cluster::net::{Listen, Net, Tcp}; }
    { use baton::cluster::refusals::{Audit, Refused}; }
    { use baton::cluster::security::{Security, SecurityError, TlsSettings}; }
    { use baton::cluster::tls::{Files, TlsError, check}; }
    { use baton::config::{Audit, BootstrapMode, Cluster, Config, ConfigError, Da, Engine, EngineKind, Env, First, Flags, Kv, Log, Metrics, Misfit, Node, P2p, Peer, Queue, Raft, Rpc, Said, Secret, SettingOrigin, Settings, SnapshotSettings, Source, Warning, YamlValueError, archive_url, celestia, cluster, config_file, control, file, flags, key, old, recommended, reference, rules, settings, signer, table, template, text, tx_signer, value}; }
    { use baton::config::archive_url::{ArchiveUrl}; }
    { use baton::config::celestia::{celestia_config}; }
    { use baton::config::cluster::{BootstrapMode, Cluster, EntryError, First, Peer, first_roster, is_dialled, is_loopback, is_name}; }
    { use baton::config::control::{Control}; }
    { use baton::config::file::{File, YamlValueError, read_yaml}; }
    { use baton::config::flags::{}; }
    { use baton::config::key::{Key, Treatment, TypedKey}; }
    { use baton::config::old::{Now, OLD, Old, find}; }
    { use baton::config::recommended::{RECOMMENDED, Recommendation, Scope, is_plain_default, unset}; }
    { use baton::config::reference::{page}; }
    { use baton::config::rules::{TX_FRAME, build, submit_options}; }
    { use baton::config::settings::{Env, Flags, Setting, Settings, Source}; }
    { use baton::config::signer::{Source, data_key_from, is_access_flag, is_external, is_path, is_unused, key_name, locates_key, location, parse_address}; }
    { use baton::config::table::{ARCHIVE_ACCESS_KEY_ID, ARCHIVE_CHECK_INTERVAL, ARCHIVE_CHECK_RATE, ARCHIVE_ENDPOINT, ARCHIVE_IDLE_INTERVAL, ARCHIVE_INTERVAL, ARCHIVE_KEEP_BLOCKS, ARCHIVE_KEEP_SNAPSHOTS, ARCHIVE_REGION, ARCHIVE_RESTORE_WITHOUT_PEERS, ARCHIVE_SECRET_ACCESS_KEY, ARCHIVE_SNAPSHOT_INTERVAL, ARCHIVE_URL, AUDIT_EMPTY_BLOCKS_PER_LINE, AUDIT_EVENTS_PATH, AUDIT_KEEP, AUDIT_MAX_BYTES, AUDIT_PATH, BLOCK_MAX_BYTES, CLEAR_CACHE, CONTROL_ACCESS, CONTROL_ADDRESS, CONTROL_RATE_LIMIT, CONTROL_STRICT_ACCESS, CONTROL_TLS_CA, CONTROL_TLS_CERT, CONTROL_TLS_KEY, DA_ADDRESS, DA_AUTH_TOKEN, DA_BATCHING_STRATEGY, DA_BATCH_MAX_DELAY, DA_BATCH_MIN_ITEMS, DA_BATCH_SIZE_THRESHOLD, DA_BLOCK_TIME, DA_DATA_NAMESPACE, DA_FORCED_INCLUSION_NAMESPACE, DA_FORCED_OMISSION, DA_MAX_BLOB_BYTES, DA_MAX_RESPONSE_BYTES, DA_MAX_SUBMIT_ATTEMPTS, DA_MEMPOOL_TTL, DA_NAMESPACE, DA_REQUEST_TIMEOUT, DA_SIGNING_ADDRESSES, DA_START_HEIGHT, DA_SUBMITS_PER_ACCOUNT, DA_SUBMIT_OPTIONS, DA_TX_SIGNER_ENABLED, DA_TX_SIGNER_GRPC_ADDRESS, DA_TX_SIGNER_GRPC_AUTH_TOKEN, DA_TX_SIGNER_GRPC_TLS, DA_TX_SIGNER_KEYRING_BACKEND, DA_TX_SIGNER_KEYRING_DIR, DA_TX_SIGNER_KEY_NAME, DA_TX_SIGNER_PASSPHRASE_FILE, DB_PATH, DISK_MIN_FREE, ENGINE_CALL_TIMEOUT, ENGINE_KIND, ENGINE_KV_POOL, ENGINE_KV_ROOTS, ENGINE_OPTIONS, ETH_ADDRESS, ETH_ADDRESS_INDEX, ETH_ALLOW_UNPROTECTED_TXS, ETH_ANNOUNCED_PROPOSER, ETH_CALL_GAS, ETH_CALL_MEMORY, ETH_CALL_TIMEOUT, ETH_CLIENT_BACKLOG, ETH_CLIENT_CONCURRENCY, ETH_CLIENT_FILTERS, ETH_CLIENT_RATE, ETH_COIN_SYMBOL, ETH_EXEMPT_CLIENTS, ETH_FORWARD, ETH_GENESIS, ETH_HOSTS, ETH_KEEP_STATES, ETH_LOG_BLOCKS, ETH_MAX_TX_GAS, ETH_MAX_TX_TIP, ETH_MIN_TIP, ETH_NAMESPACES, ETH_ORDER, ETH_ORIGINS, ETH_PROOF_BLOCKS, ETH_PROOF_CHANGES, ETH_PROXIES, ETH_PROXY_HEADER, ETH_PUBLIC_URL, ETH_SENDER_TXS, ETH_STRICT_LOOKUPS, ETH_THREADS, ETH_TRACE_BYTES, ETH_TX_LIFETIME, EVM_DIALECT, EVM_ENGINE_URL, EVM_ETH_URL, EVM_FEE_RECIPIENT, EVM_GENESIS_HASH, EVM_JWT_SECRET_FILE, INSTRUMENTATION_MAX_OPEN_CONNECTIONS, INSTRUMENTATION_NAMESPACE, INSTRUMENTATION_PPROF, INSTRUMENTATION_PPROF_LISTEN_ADDR, INSTRUMENTATION_PROMETHEUS, INSTRUMENTATION_PROMETHEUS_LISTEN_ADDR, INSTRUMENTATION_TRACING, INSTRUMENTATION_TRACING_ENDPOINT, INSTRUMENTATION_TRACING_SAMPLE_RATE, INSTRUMENTATION_TRACING_SERVICE_NAME, KEYS, KV_ADVERTISE, KV_LISTEN, LOG_FILTER, LOG_FORMAT, LOG_LEVEL, LOG_TRACE, NODE_AGGREGATOR, NODE_ARCHIVE, NODE_BASED_SEQUENCER, NODE_BLOCK_TIME, NODE_CATCHUP_TIMEOUT, NODE_CONFIRM_TIP, NODE_KEEP_BLOCKS, NODE_LAZY_BLOCK_INTERVAL, NODE_LAZY_MODE, NODE_LIGHT, NODE_MAX_CLOCK_DRIFT, NODE_MAX_PENDING_HEADERS_AND_DATA, NODE_PROMOTABLE, NODE_PRUNE_HEADERS, NODE_READINESS_MAX_BLOCKS_BEHIND, NODE_READINESS_WINDOW_SECONDS, NODE_SCRAPE_INTERVAL, NODE_STRICT_ENV, NODE_TRUSTED_BLOCK, NODE_TRUST_TIP, P2P_ALLOWED_PEERS, P2P_BLOCKED_PEERS, P2P_DISABLE_CONNECTION_GATER, P2P_LISTEN_ADDRESS, P2P_PEERS, PRUNING_PRUNING_INTERVAL, PRUNING_PRUNING_KEEP_RECENT, PRUNING_PRUNING_MODE, QUEUE_MAX_BYTES, QUEUE_MAX_TXS, QUEUE_MAX_WAITING, RAFT_ADVERTISE, RAFT_BOOTSTRAP, RAFT_DETECT_SILENCE, RAFT_DIAL, RAFT_ELECTION_TIMEOUT, RAFT_ELECTION_TIMEOUT_MAX, RAFT_ELECTION_TIMEOUT_MIN, RAFT_ENABLE, RAFT_HEARTBEAT_INTERVAL, RAFT_HEARTBEAT_TIMEOUT, RAFT_JOIN, RAFT_LEADER_LEASE_TIMEOUT, RAFT_NODE_ID, RAFT_PEERS, RAFT_RAFT_ADDR, RAFT_RAFT_DIR, RAFT_RECORD_CA, RAFT_RECORD_CERT, RAFT_RECORD_CONTEXT, RAFT_RECORD_KEY, RAFT_RECORD_KUBECONFIG, RAFT_RECORD_URL, RAFT_ROSTER, RAFT_SEND_TIMEOUT, RAFT_SNAPSHOT_THRESHOLD, RAFT_SNAP_COUNT, RAFT_TLS_CA, RAFT_TLS_CERT, RAFT_TLS_INSECURE_LOOPBACK, RAFT_TLS_KEY, RAFT_TRAILING_LOGS, RAFT_WITNESS, RESTORE, RPC_ADDRESS, RPC_ADVERTISE, RPC_ENABLE_DA_VISUALIZATION, RPC_IDLE_TIMEOUT, RPC_READS, Restore, SEQUENCER_ACKNOWLEDGE, SEQUENCER_REPLAY_WINDOW, SIGNER_DATA_KEY_FROM, SIGNER_GRPC_ADDRESS, SIGNER_GRPC_CA_FILE, SIGNER_GRPC_CERT_FILE, SIGNER_GRPC_KEY_FILE, SIGNER_GRPC_MAX_RETRIES, SIGNER_GRPC_TIMEOUT, SIGNER_KMS_AWS_ENDPOINT, SIGNER_KMS_AWS_KEY_ID, SIGNER_KMS_AWS_MAX_RETRIES, SIGNER_KMS_AWS_PROFILE, SIGNER_KMS_AWS_REGION, SIGNER_KMS_AWS_TIMEOUT, SIGNER_KMS_GCP_CREDENTIALS_FILE, SIGNER_KMS_GCP_ENDPOINT, SIGNER_KMS_GCP_KEY_NAME, SIGNER_KMS_GCP_MAX_RETRIES, SIGNER_KMS_GCP_TIMEOUT, SIGNER_KMS_PROVIDER, SIGNER_MAX_UNSIGNED_BLOCKS, SIGNER_PASSPHRASE_FILE, SIGNER_PKCS11_KEY_ID, SIGNER_PKCS11_KEY_LABEL, SIGNER_PKCS11_MAX_RETRIES, SIGNER_PKCS11_MODULE, SIGNER_PKCS11_PIN_FILE, SIGNER_PKCS11_TIMEOUT, SIGNER_PKCS11_TOKEN_LABEL, SIGNER_ROTATED_ADDRESS, SIGNER_SIGNER_PATH, SIGNER_SIGNER_TYPE, SIGNER_VAULT_ADDRESS, SIGNER_VAULT_CA_FILE, SIGNER_VAULT_KEY, SIGNER_VAULT_KEY_VERSION, SIGNER_VAULT_MAX_RETRIES, SIGNER_VAULT_MOUNT, SIGNER_VAULT_NAMESPACE, SIGNER_VAULT_TIMEOUT, SIGNER_VAULT_TOKEN_FILE, SNAPSHOT_INTERVAL, SNAPSHOT_JOIN_BLOCKS, SNAPSHOT_KEEP, SNAPSHOT_TRUSTED_PROPOSER, find, is_section}; }
    { use baton::config::template::{partial_template, template, yaml}; }
    { use baton::config::text::{bindable, hidden, name, path, quoted, tidy}; }
    { use baton::config::tx_signer::{poster_config}; }
    { use baton::config::value::{FromValue, Kind, Rule, Value, is_host_port, parse_duration, reachable, show_duration}; }
    { use baton::control::{Config, DENIAL_CAUSE, EXECUTE_PATH, Metrics, REFUSAL_HEADER, access_file, download, limits, rate_limit, router, router_with_backups}; }
    { use baton::control::access_file::{AccessFileError, AccessList, Denial}; }
    { use baton::control::download::{Listing, PART_BYTES, PATH, Request, Source}; }
    { use baton::control::rate_limit::{RateLimiter}; }
    { use baton::dev_da::{DEFAULT_BALANCE_UTIA, DevDa, DevDaConfig, DevDaError, StrictConfig, bind, bind_with}; }
    { use baton::devnet::{Args, Error, TIME_OVER, die_with_parent, home, member_state, plan, printer, probe, process, report, run, sample, succession, table}; }
    { use baton::devnet::home::{Error, certify, eth_chain_id, make}; }
    { use baton::devnet::member_state::{Change, Ending, Seen, State}; }
    { use baton::devnet::plan::{CHAIN_ID, ETH_CHAIN_ID, Member, NAMESPACE, NoRoom, Options, Ports, Role, TlsPlace, Wish, command_line, http_url, loopback, members, passphrase_file, ports}; }
    { use baton::devnet::printer::{Printer, now}; }
    { use baton::devnet::probe::{NodeView, Probe, view}; }
    { use baton::devnet::process::{die_with_parent, find, is_member, listens, signal, start, tail}; }
    { use baton::devnet::report::{Detail, Event, Listening, event_text, listening_text}; }
    { use baton::devnet::sample::{Error, follow}; }
    { use baton::devnet::succession::{Succession, TakenOver, longest}; }
    { use baton::devnet::table::{Row, compare, lines, redraw}; }
    { use baton::disk::{Config, DiskWatch, FreeSpaceHook, GrowthMetrics, Metrics, Relief, Room, free_bytes, room}; }
    { use baton::doctor::{DoctorArgs, run}; }
    { use baton::exit::{EXIT_TIMEOUT, ExitCode, ExitError, leave, leave_soon}; }
    { use baton::explorer::{Cell, Explorer, Located, Part, Queue, Sheet, Source, State, TXS, Table, Wallet, kv, path, reading, router, short, shown}; }
    { use baton::explorer::kv::{Keys}; }
    { use baton::failpoints::{arm, clock_offset, pass}; }
    { use baton::following::{Following, FullNode, Metrics, NoIntake, OnOmission, Parts, PeerPorts, ReadArchive, Settings}; }
    { use baton::genesis::{Error, check_proposer, load, repeats, write}; }
    { use baton::home::{Home, open_options}; }
    { use baton::import::{ImportArgs, begins_at, bring_record, facts, finish, judge, proposers, record, refuse_init, run}; }
    { use baton::import::facts::{Gap, Old, Shown, cursor, hidden, in_use, newest, old_sequencer, seen_on_da, shown_in}; }
    { use baton::import::finish::{}; }
    { use baton::import::judge::{Facts, Note, Refusal, Seen, Waived, judge}; }
    { use baton::import::proposers::{Proposers, after_tip, held}; }
    { use baton::import::record::{Finished, Record, parse_hash, parse_hash_flag, said_hash}; }
    { use baton::init::{InitArgs, args, ethereum, run}; }
    { use baton::init::args::{FORCED_INCLUSION_EPOCH, InitArgs}; }
    { use baton::init::ethereum::{EthereumArgs}; }
    { use baton::inquiry::{InquiryError, MAX_REPLY_BYTES, MAX_REQUEST_BYTES, Responder}; }
    { use baton::keys::{AddArgs, Committed, Entry, GuardShown, Import, Keyring, KeysError, Plan, Shown, Source, add, address, committed, copy_keys, create, export, guard_from_committed, has_key, held, import, is_external, layout, list, node_key, open, parse_address, probe, read_passphrase, read_private_hex, record, retire, ring, show, show_guard, system_random}; }
    { use baton::keys::layout::{ADDED, KEY_FILE, MAX_BYTES, PUBLIC_FILE, PublicRecord, SETTINGS_FILE, added, added_directory, copy_keys, has_file_of, has_key, holds, is_name, key_files, names, remove, with_keys_of, write, write_location}; }
    { use baton::keys::ring::{Entry, Keyring, probe, probe_for, service_error, sign_verified}; }
    { use baton::kv_http::{Admit, Config, Gather, KvHttp, Metrics, PostBatcher, Queue, pool}; }
    { use baton::kv_http::pool::{PoolIntake}; }
    { use baton::load::{Args, Error, pace, run, tally, target, transfers, verify}; }
    { use baton::load::pace::{Pace}; }
    { use baton::load::tally::{Counters, Summary, Tally}; }
    { use baton::load::target::{Outcome, Target, Wait, key}; }
    { use baton::load::transfers::{Summary}; }
    { use baton::load::verify::{Numbers, missing}; }
    { use baton::logging::{Log, SpanLayer, change, directives, dropped_lines, end, evnode_level, note, print, start, start_with}; }
    { use baton::memory::{hold_little, tune_allocator}; }
    { use baton::metrics::{Builder, CONTENT_TYPE, Metrics}; }
    { use baton::namespaces::{Role, check, check_stored, configured, signpost}; }
    { use baton::namespaces::signpost::{path, plan}; }
    { use baton::p2p::{Config, DEAD_CONNECTION_TIMEOUT, Error, Metrics, P2p, inquiry, node_key, open, open_with_responder, peer_id, peer_of}; }
    { use baton::p2p::inquiry::{Session}; }
    { use baton::p2p::node_key::{decode, encode}; }
    { use baton::plan::{PlanArgs, operations, run}; }
    { use baton::plan::operations::{Operation, run}; }
    { use baton::profile::{ChainFile, FileDigest, History, MAX_FILE_BYTES, Profile, Reply, Request, Role, Standing, chain_file, fetch, judge, keys, provider}; }
    { use baton::profile::fetch::{Error, Fetched, Route, Session, Source}; }
    { use baton::profile::judge::{Difference, Needs, Shortage, differences, fixed_differences, shortage}; }
    { use baton::profile::keys::{Binding, KEYS, SharedKey, Values, effective, values}; }
    { use baton::profile::provider::{digest, name}; }
    { use baton::record::{CredentialsError, EtcdKey, EtcdTls, KubeconfigError, LeaseName, Location, LocationError, Settings}; }
    { use baton::recover::{RecoverArgs, run}; }
    { use baton::rpc::{About, BindError, Chain, Condition, Limits, Metrics, NO_QUORUM, Parts, ProfileSource, Report, Server, handshake, is_eligible, serve}; }
    { use baton::rpc::handshake::{Authenticated, Handshake, Stream}; }
    { use baton::rpc::serve::{BindError, Limits, Listener, Metrics, raise_open_files}; }
    { use baton::run::{rehearsal, run, takeover}; }
    { use baton::run::rehearsal::{Rehearsed, of_home, of_restore}; }
    { use baton::run::takeover::{QUEUE_FILE, forced_position, take_over}; }
    { use baton::service::{Manager}; }
    { use baton::start::{NoProducer, Start, access_warning, assumed, check, check_first, check_produces, check_services, prepare}; }
    { use baton::start::assumed::{creates_store}; }
    { use baton::status::{Board, Config, Links, following}; }
    { use baton::status::following::{Board, Config}; }
    { use baton::store_tool::{GenerateArgs, TipView, View, inspect, run_generate}; }
    { use baton::tls_tool::{Pair, TlsCommand, TlsToolError, Validity, make_authority, make_client, make_node, run}; }
    { use baton::wiring::{Between, ClusterPorts, DaPorts, EnginePorts, ExtraPorts, Extras, Handles, Hears, Links, Make, Metrics, Node, OnStart, P2pPorts, Parts, PeerPorts, Pool, PoolLinks, RaftPorts, SequencerEvents, SequencerPorts, Settings, SignerPorts, StatePorts, SupervisorPorts, SyncerPorts, Threads, Wiring, checking_producer, finishing_producer, producer}; }
    { use baton::witness::{Absent}; }
    { use baton_actors::{archive, archive_source, archiver, availability, barrier, checker, child, consensus, da, da_backlog, da_cost, da_meter, da_network, da_pace, da_reader, da_retriever, da_submitter, da_tail, engine, execution, executor, following, history, inbox, journal, key, key_tracker, leadership, log_throttle, lookout, members, metrics, monitor, notary, observer, p2p, patience, peer_sync, production, raft, reaper, record_file, relay, retention, rules, sequencer, signer, signing, snapshot_plan, supervisor, support, syncer, tally, timekeeper, vote_store, world}; }
    { use baton_actors::archive::{Archive, Check, ColdObject, Error, FORMAT, Gap, HEAD, HEAD_COPY, Head, Listed, MAX_TEXT_BYTES, NEWEST, Objects, PROBE, PROFILE, Pass, Run, file_name, in_time}; }
    { use baton_actors::archive_source::{ArchiveSource, Peers, Purpose}; }
    { use baton_actors::archiver::{Archiver, Links, Metrics, Profile, Retention, Setup}; }
    { use baton_actors::availability::{da, da_backlog, da_cost, da_network, da_pace, da_reader, da_submitter, da_tail}; }
    { use baton_actors::availability::da::{Config, Da, DaLayer, FailureLabels, Metrics, Proof, RequestLabels, accounts, celestia, credentials, json, pace}; }
    { use baton_actors::availability::da::accounts::{AccountLabel, Accounts, Metrics, Outcome, Payers, Turn}; }
    { use baton_actors::availability::da::celestia::{AuthToken, BalanceError, Celestia, Config, ConfigError, DaEvent, SubmitOptions, Subscription, is_local}; }
    { use baton_actors::availability::da::credentials::{AuthToken, advice, shown}; }
    { use baton_actors::availability::da::json::{BlobJson, CommitmentJson, HeaderJson, NamespaceJson, SubmissionJson, SubmitOptions, SubscriptionJson, is_object}; }
    { use baton_actors::availability::da::pace::{BlockTimeEstimator, Pace}; }
    { use baton_actors::availability::da_backlog::{PendingSizes, bytes_in_time}; }
    { use baton_actors::availability::da_cost::{BlockFees, DEFAULT_GAS_PRICE, Meter, Pricing, Rates, UTIA_PER_TIA}; }
    { use baton_actors::availability::da_network::{Gate, Links, check, judge, may_move}; }
    { use baton_actors::availability::da_pace::{BlockTimeEstimator, Pace}; }
    { use baton_actors::availability::da_reader::{Blocks, DaReader}; }
    { use baton_actors::availability::da_submitter::{BatchLabel, Config, DaSubmitter, FailureLabel, Links, Metrics, batching, fees, posting}; }
    { use baton_actors::availability::da_submitter::batching::{Batching, PendingBlocks, PendingSizes, Pile, Reason, Strategy, Waiting, bytes_in_time}; }
    { use baton_actors::availability::da_submitter::fees::{Metrics}; }
    { use baton_actors::availability::da_submitter::posting::{Error, Failed, Posted, Posting, Sent, Target, What}; }
    { use baton_actors::availability::da_tail::{find, first_whole_epoch, has_expired}; }
    { use baton_actors::barrier::{Barrier, Config, Gate, Links, Metrics, Reads}; }
    { use baton_actors::checker::{Checker, HeaderVerifier}; }
    { use baton_actors::child::{Child, spawn}; }
    { use baton_actors::consensus::{members, raft}; }
    { use baton_actors::consensus::members::{admit, denial, fence, head_parts, history, liveness, metrics, pausing, removal, transport, validate, wire}; }
    { use baton_actors::consensus::members::admit::{Denial, Here, LocalState, MemberStatus, Standing, admit, admit_name}; }
    { use baton_actors::consensus::members::denial::{Denial}; }
    { use baton_actors::consensus::members::fence::{Evidence, Inspection}; }
    { use baton_actors::consensus::members::head_parts::{HeadPart}; }
    { use baton_actors::consensus::members::history::{ServedHistory}; }
    { use baton_actors::consensus::members::liveness::{MIN_SILENCE}; }
    { use baton_actors::consensus::members::metrics::{Failure, Metrics, Peer, REVERTED, Refused}; }
    { use baton_actors::consensus::members::pausing::{Refusal}; }
    { use baton_actors::consensus::members::removal::{Removal}; }
    { use baton_actors::consensus::members::transport::{CallError, Caller, Class, Gone, Names, NoTransport, Nobody, Serve, Transport, progress, silence, transfer_time}; }
    { use baton_actors::consensus::members::transport::progress::{LONGEST_TRANSFER, PROGRESS_INTERVAL, unless_stalled}; }
    { use baton_actors::consensus::members::transport::silence::{BEACONS_PER_LIMIT, Silence}; }
    { use baton_actors::consensus::members::validate::{Fault, Known, call, snapshot, vote}; }
    { use baton_actors::consensus::members::wire::{Answer, Append, Appended, Ballot, Call, Commit, Content, Identity, JoinRefusal, RaftCall, ReadReport, Record, Request, TransferRefusal, answer, encode, entry_of, head_bytes, record_of, request}; }
    { use baton_actors::consensus::raft::{Bootstrap, Config, Links, Metrics, Peer, Raft, admit, bootstrap, membership, metrics, network, removal, retention, silence_limit, transport, validate, wire}; }
    { use baton_actors::consensus::raft::admit::{Denial, Here, LocalState, MemberStatus, Standing, admit, admit_name}; }
    { use baton_actors::consensus::raft::bootstrap::{Bootstrap, Peer, Step, WaitReason, Waiting, decide}; }
    { use baton_actors::consensus::raft::membership::{Change, Holds, QueueLength, Refusal, Situation, after, leaver, names}; }
    { use baton_actors::consensus::raft::metrics::{Failure, Metrics, Peer, REVERTED, Refused}; }
    { use baton_actors::consensus::raft::network::{Line, MemberClient, Network}; }
    { use baton_actors::consensus::raft::removal::{Removal}; }
    { use baton_actors::consensus::raft::retention::{Holder, Limits, Situation, purge_to}; }
    { use baton_actors::consensus::raft::transport::{CallError, Caller, Class, Gone, Names, NoTransport, Nobody, Serve, Transport, progress, silence, transfer_time}; }
    { use baton_actors::consensus::raft::transport::progress::{LONGEST_TRANSFER, PROGRESS_INTERVAL, unless_stalled}; }
    { use baton_actors::consensus::raft::transport::silence::{BEACONS_PER_LIMIT, Silence}; }
    { use baton_actors::consensus::raft::validate::{Fault, Known, call, snapshot, vote}; }
    { use baton_actors::consensus::raft::wire::{Answer, Append, Appended, Ballot, Call, Commit, Content, Identity, JoinRefusal, RaftCall, ReadReport, Record, Request, TransferRefusal, answer, encode, entry_of, head_bytes, record_of, request}; }
    { use baton_actors::da::{Config, Da, DaLayer, FailureLabels, Metrics, Proof, RequestLabels, accounts, celestia, credentials, json, pace}; }
    { use baton_actors::da::accounts::{AccountLabel, Accounts, Metrics, Outcome, Payers, Turn}; }
    { use baton_actors::da::celestia::{AuthToken, BalanceError, Celestia, Config, ConfigError, DaEvent, SubmitOptions, Subscription, is_local}; }
    { use baton_actors::da::credentials::{AuthToken, advice, shown}; }
    { use baton_actors::da::json::{BlobJson, CommitmentJson, HeaderJson, NamespaceJson, SubmissionJson, SubmitOptions, SubscriptionJson, is_object}; }
    { use baton_actors::da::pace::{BlockTimeEstimator, Pace}; }
    { use baton_actors::da_backlog::{PendingSizes, bytes_in_time}; }
    { use baton_actors::da_cost::{BlockFees, DEFAULT_GAS_PRICE, Meter, Pricing, Rates, UTIA_PER_TIA}; }
    { use baton_actors::da_meter::{Config, DaMeter, Links, Metrics}; }
    { use baton_actors::da_network::{Gate, Links, check, judge, may_move}; }
    { use baton_actors::da_pace::{BlockTimeEstimator, Pace}; }
    { use baton_actors::da_reader::{Blocks, DaReader}; }
    { use baton_actors::da_retriever::{Config, DaRetriever, Held, Kind, Links, Metrics, decode}; }
    { use baton_actors::da_retriever::decode::{Decoder, Found}; }
    { use baton_actors::da_submitter::{BatchLabel, Config, DaSubmitter, FailureLabel, Links, Metrics, batching, fees, posting}; }
    { use baton_actors::da_submitter::batching::{Batching, PendingBlocks, PendingSizes, Pile, Reason, Strategy, Waiting, bytes_in_time}; }
    { use baton_actors::da_submitter::fees::{Metrics}; }
    { use baton_actors::da_submitter::posting::{Error, Failed, Posted, Posting, Sent, Target, What}; }
    { use baton_actors::da_tail::{find, first_whole_epoch, has_expired}; }
    { use baton_actors::engine::{Activity, Config, Engine, Execution, HANGS, HUNG_CALL_PREFIX, ImportProgress, ImportStep, Importer, Links, Metrics, Sharing, SnapshotPlan, Working, import_records, kv}; }
    { use baton_actors::engine::kv::{Config, Kv, Listing, OpenError, PoolLimits, Roots, Stats, View}; }
    { use baton_actors::execution::{barrier, engine, slow_block_monitor, syncer}; }
    { use baton_actors::execution::barrier::{Barrier, Config, Gate, Links, Metrics, Reads}; }
    { use baton_actors::execution::engine::{Activity, Config, Engine, Execution, HANGS, HUNG_CALL_PREFIX, ImportProgress, ImportStep, Importer, Links, Metrics, Sharing, SnapshotPlan, Working, import_records, kv}; }
    { use baton_actors::execution::engine::kv::{Config, Kv, Listing, OpenError, PoolLimits, Roots, Stats, View}; }
    { use baton_actors::execution::slow_block_monitor::{SlowBlockMonitor}; }
    { use baton_actors::execution::syncer::{Config, Error, Links, Metrics, Syncer, backfill, candidates, catch_up, floor, follow, forced, inclusion, pruning, rules, signatures, snapshots}; }
    { use baton_actors::execution::syncer::backfill::{Cause, Config, Metrics, Source}; }
    { use baton_actors::execution::syncer::candidates::{Candidates, InsertOutcome, Kept, Limits, Ready, is_empty, links}; }
    { use baton_actors::execution::syncer::catch_up::{CAUGHT_UP_DA_LAG, CatchUp, Change, DA_LEVEL, Glance, Trigger}; }
    { use baton_actors::execution::syncer::floor::{ExternalEngine, Links}; }
    { use baton_actors::execution::syncer::follow::{Config, Following, Links, Metrics, Refused, Source, candidates, catch_up, forced, forks, inclusion, runner}; }
    { use baton_actors::execution::syncer::follow::candidates::{Candidates, InsertOutcome, Kept, Limits, Ready, is_empty, links}; }
    { use baton_actors::execution::syncer::follow::catch_up::{CAUGHT_UP_DA_LAG, CatchUp, Change, DA_LEVEL, Glance, Trigger}; }
    { use baton_actors::execution::syncer::follow::forced::{Config, Links, describe, said}; }
    { use baton_actors::execution::syncer::follow::forks::{describe, said}; }
    { use baton_actors::execution::syncer::follow::inclusion::{Inclusion}; }
    { use baton_actors::execution::syncer::follow::runner::{ExecuteRun, Reached, Runner}; }
    { use baton_actors::execution::syncer::forced::{Config, Links, describe, said}; }
    { use baton_actors::execution::syncer::inclusion::{Inclusion}; }
    { use baton_actors::execution::syncer::pruning::{Links}; }
    { use baton_actors::execution::syncer::rules::{Wrong, data, header_of_any_key, is_empty, next, next_by, next_header}; }
    { use baton_actors::execution::syncer::signatures::{}; }
    { use baton_actors::execution::syncer::snapshots::{Config, Metrics, Source}; }
    { use baton_actors::executor::{Config, Error, Executor, Inbox, KeyLimits, Links, MAX_UNSIGNED, Metrics, Operation, Publish, build, signs_ahead}; }
    { use baton_actors::executor::build::{Filtered, batch, filtered, next_block, next_second, time_after, until_later_second}; }
    { use baton_actors::following::{archive_source, da_retriever, header_verifier, health_observer, p2p, peer_sync}; }
    { use baton_actors::following::archive_source::{ArchiveSource, Peers, Purpose}; }
    { use baton_actors::following::da_retriever::{Config, DaRetriever, Held, Kind, Links, Metrics, decode}; }
    { use baton_actors::following::da_retriever::decode::{Decoder, Found}; }
    { use baton_actors::following::header_verifier::{HeaderVerifier}; }
    { use baton_actors::following::health_observer::{HealthObserver, Links}; }
    { use baton_actors::following::p2p::{Config, Links, Metrics, P2p, Parts, answers, dialling, intake, judge, library, metrics, network, peers, range, snapshots}; }
    { use baton_actors::following::p2p::answers::{Carried, Expected, Wrong}; }
    { use baton_actors::following::p2p::dialling::{Dialling}; }
    { use baton_actors::following::p2p::intake::{Intake, Key, Stopped}; }
    { use baton_actors::following::p2p::judge::{Judge, Judgement}; }
    { use baton_actors::following::p2p::library::{Library, ServedBlocks}; }
    { use baton_actors::following::p2p::metrics::{Gossip, Metrics, Of, Question, ServiceLabel}; }
    { use baton_actors::following::p2p::network::{AskFailure, AskId, Command, Event, LONGEST_REPLY, MAX_ANSWER, Network, Overloaded, Token}; }
    { use baton_actors::following::p2p::peers::{BEST, Config, Consequence, Deed, PeerBehaviour, Peers, WORST}; }
    { use baton_actors::following::p2p::range::{Config, Question, Range}; }
    { use baton_actors::following::p2p::snapshots::{Config, ServedSnapshots, Shelf}; }
    { use baton_actors::following::peer_sync::{Config, Links, Metrics, PeerSync}; }
    { use baton_actors::history::{Config, EngineLinks, History, Links, Metrics}; }
    { use baton_actors::inbox::{Config, Inbox, Links, Metrics, stream}; }
    { use baton_actors::inbox::stream::{Stream}; }
    { use baton_actors::journal::{Event, GetRecent, Journal, Leadership, Line, Lists, Metrics, Now, Posted, RecentView, Takeover, read}; }
    { use baton_actors::key::{FileKey, Key, KeyFailure, PROBE, Signing, Urgency, chain_probe, data_key, read_chain_probe}; }
    { use baton_actors::key_tracker::{Config, KeyTracker, Links, StoredKeys}; }
    { use baton_actors::leadership::{child, supervisor, timekeeper, tip_verifier}; }
    { use baton_actors::leadership::child::{Child, spawn}; }
    { use baton_actors::leadership::supervisor::{ByCause, ByMember, ByOutcome, ByPart, ByStage, Check, Checked, ClusterLinks, Config, DIFFERS, Links, Metrics, NEEDS_LEADER, NOT_A_VOTER, NO_SAY, Producer, Sources, Supervisor, Takeover, da, election, eligibility_log, handoff, outlook, peers, plan, timeline, watchdog}; }
    { use baton_actors::leadership::supervisor::da::{DaWatch}; }
    { use baton_actors::leadership::supervisor::election::{Action, Gate, View}; }
    { use baton_actors::leadership::supervisor::eligibility_log::{EligibilityChange, EligibilityLog, News, Outlook}; }
    { use baton_actors::leadership::supervisor::handoff::{Abort, Action, HandOffCause, HandOffMachine, HandOver, View, Why}; }
    { use baton_actors::leadership::supervisor::outlook::{EligibilityChange, EligibilityLog, News, Outlook}; }
    { use baton_actors::leadership::supervisor::peers::{Moment, NO_OTHER_VOTER, Peers, Position, Times, Unfit, can_produce, differs_in_settings_only, hangs}; }
    { use baton_actors::leadership::supervisor::plan::{Action, Halt, Part, Plan, is_advisory}; }
    { use baton_actors::leadership::supervisor::timeline::{Cause, Ended, Stage, Timeline}; }
    { use baton_actors::leadership::supervisor::watchdog::{ABDICATION_PAUSE, Abdication, Change, HeartbeatPause, PauseInputs, Scene, Silence, StallWatch, StorageWatch, Stuck, others_can_elect}; }
    { use baton_actors::leadership::timekeeper::{Links, Metrics, Timekeeper}; }
    { use baton_actors::leadership::tip_verifier::{Links, Metrics, Setup, Sources, TipVerifier}; }
    { use baton_actors::log_throttle::{LogThrottle}; }
    { use baton_actors::lookout::{Links, Lookout, Metrics, Setup, Sources, TipVerifier}; }
    { use baton_actors::members::{admit, denial, fence, head_parts, history, liveness, metrics, pausing, removal, transport, validate, wire}; }
    { use baton_actors::members::admit::{Denial, Here, LocalState, MemberStatus, Standing, admit, admit_name}; }
    { use baton_actors::members::denial::{Denial}; }
    { use baton_actors::members::fence::{Evidence, Inspection}; }
    { use baton_actors::members::head_parts::{HeadPart}; }
    { use baton_actors::members::history::{ServedHistory}; }
    { use baton_actors::members::liveness::{MIN_SILENCE}; }
    { use baton_actors::members::metrics::{Failure, Metrics, Peer, REVERTED, Refused}; }
    { use baton_actors::members::pausing::{Refusal}; }
    { use baton_actors::members::removal::{Removal}; }
    { use baton_actors::members::transport::{CallError, Caller, Class, Gone, Names, NoTransport, Nobody, Serve, Transport, progress, silence, transfer_time}; }
    { use baton_actors::members::transport::progress::{LONGEST_TRANSFER, PROGRESS_INTERVAL, unless_stalled}; }
    { use baton_actors::members::transport::silence::{BEACONS_PER_LIMIT, Silence}; }
    { use baton_actors::members::validate::{Fault, Known, call, snapshot, vote}; }
    { use baton_actors::members::wire::{Answer, Append, Appended, Ballot, Call, Commit, Content, Identity, JoinRefusal, RaftCall, ReadReport, Record, Request, TransferRefusal, answer, encode, entry_of, head_bytes, record_of, request}; }
    { use baton_actors::metrics::{Registrar}; }
    { use baton_actors::monitor::{Monitor, SlowBlockMonitor}; }
    { use baton_actors::notary::{Config, Links, Notary, SignatureTracker}; }
    { use baton_actors::observer::{HealthObserver, Links, Observer}; }
    { use baton_actors::p2p::{Config, Links, Metrics, P2p, Parts, answers, dialling, intake, judge, library, metrics, network, peers, range, snapshots}; }
    { use baton_actors::p2p::answers::{Carried, Expected, Wrong}; }
    { use baton_actors::p2p::dialling::{Dialling}; }
    { use baton_actors::p2p::intake::{Intake, Key, Stopped}; }
    { use baton_actors::p2p::judge::{Judge, Judgement}; }
    { use baton_actors::p2p::library::{Library, ServedBlocks}; }
    { use baton_actors::p2p::metrics::{Gossip, Metrics, Of, Question, ServiceLabel}; }
    { use baton_actors::p2p::network::{AskFailure, AskId, Command, Event, LONGEST_REPLY, MAX_ANSWER, Network, Overloaded, Token}; }
    { use baton_actors::p2p::peers::{BEST, Config, Consequence, Deed, PeerBehaviour, Peers, WORST}; }
    { use baton_actors::p2p::range::{Config, Question, Range}; }
    { use baton_actors::p2p::snapshots::{Config, ServedSnapshots, Shelf}; }
    { use baton_actors::patience::{Patience}; }
    { use baton_actors::peer_sync::{Config, Links, Metrics, PeerSync}; }
    { use baton_actors::production::{da_meter, executor, inbox, reaper, relay, sequencer}; }
    { use baton_actors::production::da_meter::{Config, DaMeter, Links, Metrics}; }
    { use baton_actors::production::executor::{Config, Error, Executor, Inbox, KeyLimits, Links, MAX_UNSIGNED, Metrics, Operation, Publish, build, signs_ahead}; }
    { use baton_actors::production::executor::build::{Filtered, batch, filtered, next_block, next_second, time_after, until_later_second}; }
    { use baton_actors::production::inbox::{Config, Inbox, Links, Metrics, stream}; }
    { use baton_actors::production::inbox::stream::{Stream}; }
    { use baton_actors::production::reaper::{Config, Links, Metrics, Reaper}; }
    { use baton_actors::production::relay::{Config, Links, Metrics, Relay}; }
    { use baton_actors::production::sequencer::{Config, Links, Metrics, NO_CLUSTER, Sequencer, forward, metrics, queue, refusals, waiters, window}; }
    { use baton_actors::production::sequencer::forward::{Batch, Config, Forwarder, Next, cause}; }
    { use baton_actors::production::sequencer::metrics::{Cause, Metrics}; }
    { use baton_actors::production::sequencer::queue::{Queue}; }
    { use baton_actors::production::sequencer::refusals::{Refusals}; }
    { use baton_actors::production::sequencer::waiters::{Waiters}; }
    { use baton_actors::production::sequencer::window::{MAX_TXS, Window}; }
    { use baton_actors::raft::{Bootstrap, Config, Links, Metrics, Peer, Raft, admit, bootstrap, membership, metrics, network, removal, retention, silence_limit, transport, validate, wire}; }
    { use baton_actors::raft::admit::{Denial, Here, LocalState, MemberStatus, Standing, admit, admit_name}; }
    { use baton_actors::raft::bootstrap::{Bootstrap, Peer, Step, WaitReason, Waiting, decide}; }
    { use baton_actors::raft::membership::{Change, Holds, QueueLength, Refusal, Situation, after, leaver, names}; }
    { use baton_actors::raft::metrics::{Failure, Metrics, Peer, REVERTED, Refused}; }
    { use baton_actors::raft::network::{Line, MemberClient, Network}; }
    { use baton_actors::raft::removal::{Removal}; }
    { use baton_actors::raft::retention::{Holder, Limits, Situation, purge_to}; }
    { use baton_actors::raft::transport::{CallError, Caller, Class, Gone, Names, NoTransport, Nobody, Serve, Transport, progress, silence, transfer_time}; }
    { use baton_actors::raft::transport::progress::{LONGEST_TRANSFER, PROGRESS_INTERVAL, unless_stalled}; }
    { use baton_actors::raft::transport::silence::{BEACONS_PER_LIMIT, Silence}; }
    { use baton_actors::raft::validate::{Fault, Known, call, snapshot, vote}; }
    { use baton_actors::raft::wire::{Answer, Append, Appended, Ballot, Call, Commit, Content, Identity, JoinRefusal, RaftCall, ReadReport, Record, Request, TransferRefusal, answer, encode, entry_of, head_bytes, record_of, request}; }
    { use baton_actors::reaper::{Config, Links, Metrics, Reaper}; }
    { use baton_actors::record_file::{RecordFile, Rotation, numbered, tail}; }
    { use baton_actors::relay::{Config, Links, Metrics, Relay}; }
    { use baton_actors::retention::{archive, archiver, history}; }
    { use baton_actors::retention::archive::{Archive, Check, ColdObject, Error, FORMAT, Gap, HEAD, HEAD_COPY, Head, Listed, MAX_TEXT_BYTES, NEWEST, Objects, PROBE, PROFILE, Pass, Run, file_name, in_time}; }
    { use baton_actors::retention::archiver::{Archiver, Links, Metrics, Profile, Retention, Setup}; }
    { use baton_actors::retention::history::{Config, EngineLinks, History, Links, Metrics}; }
    { use baton_actors::rules::{Wrong, data, header_of_any_key, is_empty, next, next_by, next_header}; }
    { use baton_actors::sequencer::{Config, Links, Metrics, NO_CLUSTER, Sequencer, forward, metrics, queue, refusals, waiters, window}; }
    { use baton_actors::sequencer::forward::{Batch, Config, Forwarder, Next, cause}; }
    { use baton_actors::sequencer::metrics::{Cause, Metrics}; }
    { use baton_actors::sequencer::queue::{Queue}; }
    { use baton_actors::sequencer::refusals::{Refusals}; }
    { use baton_actors::sequencer::waiters::{Waiters}; }
    { use baton_actors::sequencer::window::{MAX_TXS, Window}; }
    { use baton_actors::signer::{Config, Effects, FileGuard, MemoryGuard, Metrics, Parts, Signer, access, audit, files, guard, key, key_file, slot}; }
    { use baton_actors::signer::access::{Facts, Process, Verdict, judge, keep_permissions}; }
    { use baton_actors::signer::audit::{Audit, AuditIo, Event, FileAudit, Line, MemoryAudit, RunAudit, read}; }
    { use baton_actors::signer::files::{FileError, Overwrite, create_directory, read_private, read_public, utf8, write_private}; }
    { use baton_actors::signer::guard::{Decision, Guard, GuardIo, GuardStore, Named, Progress, Refusal}; }
    { use baton_actors::signer::key::{FileKey, Key, KeyFailure, PROBE, Signing, Urgency, chain_probe, data_key, read_chain_probe}; }
    { use baton_actors::signer::key_file::{Kdf, KeyFileError, Passphrase, account, read, read_public, write}; }
    { use baton_actors::signer::key_file::account::{read, read_address, write}; }
    { use baton_actors::signer::slot::{ChainId, MAX_CHAIN_ID, Record, SLOT_BYTES, Slots, Verdict, judge}; }
    { use baton_actors::signing::{key_tracker, signature_tracker, signer}; }
    { use baton_actors::signing::key_tracker::{Config, KeyTracker, Links, StoredKeys}; }
    { use baton_actors::signing::signature_tracker::{Config, Links, SignatureTracker}; }
    { use baton_actors::signing::signer::{Config, Effects, FileGuard, MemoryGuard, Metrics, Parts, Signer, access, audit, files, guard, key, key_file, slot}; }
    { use baton_actors::signing::signer::access::{Facts, Process, Verdict, judge, keep_permissions}; }
    { use baton_actors::signing::signer::audit::{Audit, AuditIo, Event, FileAudit, Line, MemoryAudit, RunAudit, read}; }
    { use baton_actors::signing::signer::files::{FileError, Overwrite, create_directory, read_private, read_public, utf8, write_private}; }
    { use baton_actors::signing::signer::guard::{Decision, Guard, GuardIo, GuardStore, Named, Progress, Refusal}; }
    { use baton_actors::signing::signer::key::{FileKey, Key, KeyFailure, PROBE, Signing, Urgency, chain_probe, data_key, read_chain_probe}; }
    { use baton_actors::signing::signer::key_file::{Kdf, KeyFileError, Passphrase, account, read, read_public, write}; }
    { use baton_actors::signing::signer::key_file::account::{read, read_address, write}; }
    { use baton_actors::signing::signer::slot::{ChainId, MAX_CHAIN_ID, Record, SLOT_BYTES, Slots, Verdict, judge}; }
    { use baton_actors::snapshot_plan::{ServedSnapshots, SnapshotPlan}; }
    { use baton_actors::supervisor::{ByCause, ByMember, ByOutcome, ByPart, ByStage, Check, Checked, ClusterLinks, Config, DIFFERS, Links, Metrics, NEEDS_LEADER, NOT_A_VOTER, NO_SAY, Producer, Sources, Supervisor, Takeover, da, election, eligibility_log, handoff, outlook, peers, plan, timeline, watchdog}; }
    { use baton_actors::supervisor::da::{DaWatch}; }
    { use baton_actors::supervisor::election::{Action, Gate, View}; }
    { use baton_actors::supervisor::eligibility_log::{EligibilityChange, EligibilityLog, News, Outlook}; }
    { use baton_actors::supervisor::handoff::{Abort, Action, HandOffCause, HandOffMachine, HandOver, View, Why}; }
    { use baton_actors::supervisor::outlook::{EligibilityChange, EligibilityLog, News, Outlook}; }
    { use baton_actors::supervisor::peers::{Moment, NO_OTHER_VOTER, Peers, Position, Times, Unfit, can_produce, differs_in_settings_only, hangs}; }
    { use baton_actors::supervisor::plan::{Action, Halt, Part, Plan, is_advisory}; }
    { use baton_actors::supervisor::timeline::{Cause, Ended, Stage, Timeline}; }
    { use baton_actors::supervisor::watchdog::{ABDICATION_PAUSE, Abdication, Change, HeartbeatPause, PauseInputs, Scene, Silence, StallWatch, StorageWatch, Stuck, others_can_elect}; }
    { use baton_actors::support::{journal, log_throttle, patience, progress, record_file, rules, snapshot_plan, tally}; }
    { use baton_actors::support::journal::{Event, GetRecent, Journal, Leadership, Line, Lists, Metrics, Now, Posted, RecentView, Takeover, read}; }
    { use baton_actors::support::log_throttle::{LogThrottle}; }
    { use baton_actors::support::patience::{Patience}; }
    { use baton_actors::support::progress::{Progress}; }
    { use baton_actors::support::record_file::{RecordFile, Rotation, numbered, tail}; }
    { use baton_actors::support::rules::{Wrong, data, header_of_any_key, is_empty, next, next_by, next_header}; }
    { use baton_actors::support::snapshot_plan::{ServedSnapshots, SnapshotPlan}; }
    { use baton_actors::support::tally::{MAX_AGE_BEATS, Tally}; }
    { use baton_actors::syncer::{Config, Error, Links, Metrics, Syncer, backfill, candidates, catch_up, floor, follow, forced, inclusion, pruning, rules, signatures, snapshots}; }
    { use baton_actors::syncer::backfill::{Cause, Config, Metrics, Source}; }
    { use baton_actors::syncer::candidates::{Candidates, InsertOutcome, Kept, Limits, Ready, is_empty, links}; }
    { use baton_actors::syncer::catch_up::{CAUGHT_UP_DA_LAG, CatchUp, Change, DA_LEVEL, Glance, Trigger}; }
    { use baton_actors::syncer::floor::{ExternalEngine, Links}; }
    { use baton_actors::syncer::follow::{Config, Following, Links, Metrics, Refused, Source, candidates, catch_up, forced, forks, inclusion, runner}; }
    { use baton_actors::syncer::follow::candidates::{Candidates, InsertOutcome, Kept, Limits, Ready, is_empty, links}; }
    { use baton_actors::syncer::follow::catch_up::{CAUGHT_UP_DA_LAG, CatchUp, Change, DA_LEVEL, Glance, Trigger}; }
    { use baton_actors::syncer::follow::forced::{Config, Links, describe, said}; }
    { use baton_actors::syncer::follow::forks::{describe, said}; }
    { use baton_actors::syncer::follow::inclusion::{Inclusion}; }
    { use baton_actors::syncer::follow::runner::{ExecuteRun, Reached, Runner}; }
    { use baton_actors::syncer::forced::{Config, Links, describe, said}; }
    { use baton_actors::syncer::inclusion::{Inclusion}; }
    { use baton_actors::syncer::pruning::{Links}; }
    { use baton_actors::syncer::rules::{Wrong, data, header_of_any_key, is_empty, next, next_by, next_header}; }
    { use baton_actors::syncer::signatures::{}; }
    { use baton_actors::syncer::snapshots::{Config, Metrics, Source}; }
    { use baton_actors::tally::{MAX_AGE_BEATS, Tally}; }
    { use baton_actors::timekeeper::{Links, Metrics, Timekeeper}; }
    { use baton_actors::vote_store::{Reply, Stored, ThirdVote, VoteStore, VoteStoreError, VoteStores}; }
    { use baton_actors::world::{Clock, World}; }
    { use baton_base::{body, engines, exit, failpoints, genesis, home, logging, memory}; }
    { use baton_base::body::{Budget, Held, Unread, Unsent}; }
    { use baton_base::engines::{GRPC, KV}; }
    { use baton_base::exit::{EXIT_TIMEOUT, ExitCode, ExitError, leave, leave_soon}; }
    { use baton_base::failpoints::{arm, clock_offset, pass}; }
    { use baton_base::genesis::{Error, check_proposer, load, repeats, write}; }
    { use baton_base::home::{Home, open_options}; }
    { use baton_base::logging::{Log, SpanLayer, change, directives, dropped_lines, end, evnode_level, note, print, start, start_with}; }
    { use baton_base::memory::{hold_little, tune_allocator}; }
    { use baton_benches::{Accepting, Timings, feed, node, place}; }
    { use baton_benches::feed::{CHAIN, Chain, ENCODED_TX_BYTES, Feed, TX_BYTES, genesis}; }
    { use baton_benches::node::{Node, Pace, StoreKind}; }
    { use baton_benches::place::{directory}; }
    { use baton_celestia::{address, endpoint, fee, funds, key, poster, proto, tx}; }
    { use baton_celestia::address::{Address}; }
    { use baton_celestia::endpoint::{Endpoint, Error, Target}; }
    { use baton_celestia::fee::{gas}; }
    { use baton_celestia::funds::{Account, Funds, account, grant_end, read}; }
    { use baton_celestia::key::{AccountKey}; }
    { use baton_celestia::poster::{Config, Poster, gas_price}; }
    { use baton_celestia::proto::{AccountInfoRequest, AccountInfoResponse, AllowanceRequest, AllowanceResponse, AllowedMsgAllowance, Any, AuthInfo, BROADCAST_MODE_SYNC, BalanceRequest, BalanceResponse, BaseAccount, BasicAllowance, BlobProto, BlobTx, BroadcastRequest, BroadcastResponse, Coin, DENOM, Fee, GasPriceRequest, GasPriceResponse, Grant, HEIGHT_HEADER, ModeInfo, MsgPayForBlobs, NodeInfo, NodeInfoResponse, PeriodicAllowance, PubKey, SignDoc, SignerInfo, SingleMode, TOKEN_HEADER, Timestamp, TxBody, TxRaw, TxResponse, TxStatusRequest, TxStatusResponse, code, method, type_url}; }
    { use baton_celestia::proto::code::{INSUFFICIENT_FUNDS, IN_MEMPOOL, MEMPOOL_FULL, NOT_FOUND, TIMEOUT_HEIGHT, TX_DECODE, TX_TOO_LARGE, UNAUTHORIZED, UNKNOWN_ADDRESS, WRONG_SEQUENCE}; }
    { use baton_celestia::proto::method::{ACCOUNT_INFO, ALLOWANCE, BALANCE, BROADCAST, GAS_PRICE, NODE_INFO, TX_STATUS}; }
    { use baton_celestia::proto::type_url::{ALLOWED_MSG_ALLOWANCE, BASIC_ALLOWANCE, PAY_FOR_BLOBS, PERIODIC_ALLOWANCE, PUBLIC_KEY}; }
    { use baton_celestia::tx::{Decoded, Error, MAX_TX_BYTES, Signed, Terms, sign}; }
    { use baton_core::{app, backup, catch_up, chain_tool, check, config, disk, doctor, following, import, init, keys, metrics_reference, namespaces, place, plan, profile, record, recover, run, signer_service, start, store_tool, this_thread, tls_tool, version, wiring, witness}; }
    { use baton_core::app::{Admit, App, BlockFees, ChainFile, EngineProbe, Fault, Intake, KV, MakeExplorer, MakeTx, Opened, Reads, Register, Serve, Site, Stage, StoppedEngine, claim, describe, engine, engine_api, evm, find, grpc, keeps_state_in_store, make_tx, names, pool, register, stopped_engine}; }
    { use baton_core::app::describe::{Ethereum, describe, is_ethereum}; }
    { use baton_core::app::engine_api::{EngineApi, config}; }
    { use baton_core::app::evm::{EvmApp, chain_of}; }
    { use baton_core::app::grpc::{GrpcEngine, NAME, address, connection, execution}; }
    { use baton_core::app::grpc::connection::{Address, CallError, Connection, LONGEST_ANSWER}; }
    { use baton_core::app::grpc::execution::{Config, Remote}; }
    { use baton_core::app::pool::{actor}; }
    { use baton_core::backup::{BackupArgs, BackupCommand, CreateArgs, RestoreArgs, download, drill, run}; }
    { use baton_core::backup::drill::{DrillArgs, run}; }
    { use baton_core::catch_up::{CatchUp, Links, plan}; }
    { use baton_core::catch_up::plan::{Decision, Guarded, Heads, Look, Observation, Plan, Seen, Wait}; }
    { use baton_core::chain_tool::{ChainArgs, ChainCommand, SetArgs, proposer, run}; }
    { use baton_core::chain_tool::proposer::{AdminKey, Precompile, print_call, prove}; }
    { use baton_core::check::{check, report_record}; }
    { use baton_core::config::{Audit, BootstrapMode, Cluster, Config, ConfigError, Da, Engine, EngineKind, Env, First, Flags, Kv, Log, Metrics, Misfit, Node, P2p, Peer, Queue, Raft, Rpc, Said, Secret, SettingOrigin, Settings, SnapshotSettings, Source, Warning, YamlValueError, archive_url, celestia, cluster, config_file, control, file, flags, key, old, recommended, reference, rules, settings, signer, table, template, text, tx_signer, value}; }
    { use baton_core::config::archive_url::{ArchiveUrl}; }
    { use baton_core::config::celestia::{celestia_config}; }
    { use baton_core::config::cluster::{BootstrapMode, Cluster, EntryError, First, Peer, first_roster, is_dialled, is_loopback, is_name}; }
    { use baton_core::config::control::{Control}; }
    { use baton_core::config::file::{File, YamlValueError, read_yaml}; }
    { use baton_core::config::flags::{}; }
    { use baton_core::config::key::{Key, Treatment, TypedKey}; }
    { use baton_core::config::old::{Now, OLD, Old, find}; }
    { use baton_core::config::recommended::{RECOMMENDED, Recommendation, Scope, is_plain_default, unset}; }
    { use baton_core::config::reference::{page}; }
    { use baton_core::config::rules::{TX_FRAME, build, submit_options}; }
    { use baton_core::config::settings::{Env, Flags, Setting, Settings, Source}; }
    { use baton_core::config::signer::{Source, data_key_from, is_access_flag, is_external, is_path, is_unused, key_name, locates_key, location, parse_address}; }
    { use baton_core::config::table::{ARCHIVE_ACCESS_KEY_ID, ARCHIVE_CHECK_INTERVAL, ARCHIVE_CHECK_RATE, ARCHIVE_ENDPOINT, ARCHIVE_IDLE_INTERVAL, ARCHIVE_INTERVAL, ARCHIVE_KEEP_BLOCKS, ARCHIVE_KEEP_SNAPSHOTS, ARCHIVE_REGION, ARCHIVE_RESTORE_WITHOUT_PEERS, ARCHIVE_SECRET_ACCESS_KEY, ARCHIVE_SNAPSHOT_INTERVAL, ARCHIVE_URL, AUDIT_EMPTY_BLOCKS_PER_LINE, AUDIT_EVENTS_PATH, AUDIT_KEEP, AUDIT_MAX_BYTES, AUDIT_PATH, BLOCK_MAX_BYTES, CLEAR_CACHE, CONTROL_ACCESS, CONTROL_ADDRESS, CONTROL_RATE_LIMIT, CONTROL_STRICT_ACCESS, CONTROL_TLS_CA, CONTROL_TLS_CERT, CONTROL_TLS_KEY, DA_ADDRESS, DA_AUTH_TOKEN, DA_BATCHING_STRATEGY, DA_BATCH_MAX_DELAY, DA_BATCH_MIN_ITEMS, DA_BATCH_SIZE_THRESHOLD, DA_BLOCK_TIME, DA_DATA_NAMESPACE, DA_FORCED_INCLUSION_NAMESPACE, DA_FORCED_OMISSION, DA_MAX_BLOB_BYTES, DA_MAX_RESPONSE_BYTES, DA_MAX_SUBMIT_ATTEMPTS, DA_MEMPOOL_TTL, DA_NAMESPACE, DA_REQUEST_TIMEOUT, DA_SIGNING_ADDRESSES, DA_START_HEIGHT, DA_SUBMITS_PER_ACCOUNT, DA_SUBMIT_OPTIONS, DA_TX_SIGNER_ENABLED, DA_TX_SIGNER_GRPC_ADDRESS, DA_TX_SIGNER_GRPC_AUTH_TOKEN, DA_TX_SIGNER_GRPC_TLS, DA_TX_SIGNER_KEYRING_BACKEND, DA_TX_SIGNER_KEYRING_DIR, DA_TX_SIGNER_KEY_NAME, DA_TX_SIGNER_PASSPHRASE_FILE, DB_PATH, DISK_MIN_FREE, ENGINE_CALL_TIMEOUT, ENGINE_KIND, ENGINE_KV_POOL, ENGINE_KV_ROOTS, ENGINE_OPTIONS, ETH_ADDRESS, ETH_ADDRESS_INDEX, ETH_ALLOW_UNPROTECTED_TXS, ETH_ANNOUNCED_PROPOSER, ETH_CALL_GAS, ETH_CALL_MEMORY, ETH_CALL_TIMEOUT, ETH_CLIENT_BACKLOG, ETH_CLIENT_CONCURRENCY, ETH_CLIENT_FILTERS, ETH_CLIENT_RATE, ETH_COIN_SYMBOL, ETH_EXEMPT_CLIENTS, ETH_FORWARD, ETH_GENESIS, ETH_HOSTS, ETH_KEEP_STATES, ETH_LOG_BLOCKS, ETH_MAX_TX_GAS, ETH_MAX_TX_TIP, ETH_MIN_TIP, ETH_NAMESPACES, ETH_ORDER, ETH_ORIGINS, ETH_PROOF_BLOCKS, ETH_PROOF_CHANGES, ETH_PROXIES, ETH_PROXY_HEADER, ETH_PUBLIC_URL, ETH_SENDER_TXS, ETH_STRICT_LOOKUPS, ETH_THREADS, ETH_TRACE_BYTES, ETH_TX_LIFETIME, EVM_DIALECT, EVM_ENGINE_URL, EVM_ETH_URL, EVM_FEE_RECIPIENT, EVM_GENESIS_HASH, EVM_JWT_SECRET_FILE, INSTRUMENTATION_MAX_OPEN_CONNECTIONS, INSTRUMENTATION_NAMESPACE, INSTRUMENTATION_PPROF, INSTRUMENTATION_PPROF_LISTEN_ADDR, INSTRUMENTATION_PROMETHEUS, INSTRUMENTATION_PROMETHEUS_LISTEN_ADDR, INSTRUMENTATION_TRACING, INSTRUMENTATION_TRACING_ENDPOINT, INSTRUMENTATION_TRACING_SAMPLE_RATE, INSTRUMENTATION_TRACING_SERVICE_NAME, KEYS, KV_ADVERTISE, KV_LISTEN, LOG_FILTER, LOG_FORMAT, LOG_LEVEL, LOG_TRACE, NODE_AGGREGATOR, NODE_ARCHIVE, NODE_BASED_SEQUENCER, NODE_BLOCK_TIME, NODE_CATCHUP_TIMEOUT, NODE_CONFIRM_TIP, NODE_KEEP_BLOCKS, NODE_LAZY_BLOCK_INTERVAL, NODE_LAZY_MODE, NODE_LIGHT, NODE_MAX_CLOCK_DRIFT, NODE_MAX_PENDING_HEADERS_AND_DATA, NODE_PROMOTABLE, NODE_PRUNE_HEADERS, NODE_READINESS_MAX_BLOCKS_BEHIND, NODE_READINESS_WINDOW_SECONDS, NODE_SCRAPE_INTERVAL, NODE_STRICT_ENV, NODE_TRUSTED_BLOCK, NODE_TRUST_TIP, P2P_ALLOWED_PEERS, P2P_BLOCKED_PEERS, P2P_DISABLE_CONNECTION_GATER, P2P_LISTEN_ADDRESS, P2P_PEERS, PRUNING_PRUNING_INTERVAL, PRUNING_PRUNING_KEEP_RECENT, PRUNING_PRUNING_MODE, QUEUE_MAX_BYTES, QUEUE_MAX_TXS, QUEUE_MAX_WAITING, RAFT_ADVERTISE, RAFT_BOOTSTRAP, RAFT_DETECT_SILENCE, RAFT_DIAL, RAFT_ELECTION_TIMEOUT, RAFT_ELECTION_TIMEOUT_MAX, RAFT_ELECTION_TIMEOUT_MIN, RAFT_ENABLE, RAFT_HEARTBEAT_INTERVAL, RAFT_HEARTBEAT_TIMEOUT, RAFT_JOIN, RAFT_LEADER_LEASE_TIMEOUT, RAFT_NODE_ID, RAFT_PEERS, RAFT_RAFT_ADDR, RAFT_RAFT_DIR, RAFT_RECORD_CA, RAFT_RECORD_CERT, RAFT_RECORD_CONTEXT, RAFT_RECORD_KEY, RAFT_RECORD_KUBECONFIG, RAFT_RECORD_URL, RAFT_ROSTER, RAFT_SEND_TIMEOUT, RAFT_SNAPSHOT_THRESHOLD, RAFT_SNAP_COUNT, RAFT_TLS_CA, RAFT_TLS_CERT, RAFT_TLS_INSECURE_LOOPBACK, RAFT_TLS_KEY, RAFT_TRAILING_LOGS, RAFT_WITNESS, RESTORE, RPC_ADDRESS, RPC_ADVERTISE, RPC_ENABLE_DA_VISUALIZATION, RPC_IDLE_TIMEOUT, RPC_READS, Restore, SEQUENCER_ACKNOWLEDGE, SEQUENCER_REPLAY_WINDOW, SIGNER_DATA_KEY_FROM, SIGNER_GRPC_ADDRESS, SIGNER_GRPC_CA_FILE, SIGNER_GRPC_CERT_FILE, SIGNER_GRPC_KEY_FILE, SIGNER_GRPC_MAX_RETRIES, SIGNER_GRPC_TIMEOUT, SIGNER_KMS_AWS_ENDPOINT, SIGNER_KMS_AWS_KEY_ID, SIGNER_KMS_AWS_MAX_RETRIES, SIGNER_KMS_AWS_PROFILE, SIGNER_KMS_AWS_REGION, SIGNER_KMS_AWS_TIMEOUT, SIGNER_KMS_GCP_CREDENTIALS_FILE, SIGNER_KMS_GCP_ENDPOINT, SIGNER_KMS_GCP_KEY_NAME, SIGNER_KMS_GCP_MAX_RETRIES, SIGNER_KMS_GCP_TIMEOUT, SIGNER_KMS_PROVIDER, SIGNER_MAX_UNSIGNED_BLOCKS, SIGNER_PASSPHRASE_FILE, SIGNER_PKCS11_KEY_ID, SIGNER_PKCS11_KEY_LABEL, SIGNER_PKCS11_MAX_RETRIES, SIGNER_PKCS11_MODULE, SIGNER_PKCS11_PIN_FILE, SIGNER_PKCS11_TIMEOUT, SIGNER_PKCS11_TOKEN_LABEL, SIGNER_ROTATED_ADDRESS, SIGNER_SIGNER_PATH, SIGNER_SIGNER_TYPE, SIGNER_VAULT_ADDRESS, SIGNER_VAULT_CA_FILE, SIGNER_VAULT_KEY, SIGNER_VAULT_KEY_VERSION, SIGNER_VAULT_MAX_RETRIES, SIGNER_VAULT_MOUNT, SIGNER_VAULT_NAMESPACE, SIGNER_VAULT_TIMEOUT, SIGNER_VAULT_TOKEN_FILE, SNAPSHOT_INTERVAL, SNAPSHOT_JOIN_BLOCKS, SNAPSHOT_KEEP, SNAPSHOT_TRUSTED_PROPOSER, find, is_section}; }
    { use baton_core::config::template::{partial_template, template, yaml}; }
    { use baton_core::config::text::{bindable, hidden, name, path, quoted, tidy}; }
    { use baton_core::config::tx_signer::{poster_config}; }
    { use baton_core::config::value::{FromValue, Kind, Rule, Value, is_host_port, parse_duration, reachable, show_duration}; }
    { use baton_core::disk::{Config, DiskWatch, FreeSpaceHook, GrowthMetrics, Metrics, Relief, Room, free_bytes, room}; }
    { use baton_core::doctor::{DoctorArgs, run}; }
    { use baton_core::following::{Following, FullNode, Metrics, NoIntake, OnOmission, Parts, PeerPorts, ReadArchive, Settings}; }
    { use baton_core::import::{ImportArgs, begins_at, bring_record, facts, finish, judge, proposers, record, refuse_init, run}; }
    { use baton_core::import::facts::{Gap, Old, Shown, cursor, hidden, in_use, newest, old_sequencer, seen_on_da, shown_in}; }
    { use baton_core::import::finish::{}; }
    { use baton_core::import::judge::{Facts, Note, Refusal, Seen, Waived, judge}; }
    { use baton_core::import::proposers::{Proposers, after_tip, held}; }
    { use baton_core::import::record::{Finished, Record, parse_hash, parse_hash_flag, said_hash}; }
    { use baton_core::init::{InitArgs, args, ethereum, run}; }
    { use baton_core::init::args::{FORCED_INCLUSION_EPOCH, InitArgs}; }
    { use baton_core::init::ethereum::{EthereumArgs}; }
    { use baton_core::keys::{AddArgs, Committed, Entry, GuardShown, Import, Keyring, KeysError, Plan, Shown, Source, add, address, committed, copy_keys, create, export, guard_from_committed, has_key, held, import, is_external, layout, list, node_key, open, parse_address, probe, read_passphrase, read_private_hex, record, retire, ring, show, show_guard, system_random}; }
    { use baton_core::keys::layout::{ADDED, KEY_FILE, MAX_BYTES, PUBLIC_FILE, PublicRecord, SETTINGS_FILE, added, added_directory, copy_keys, has_file_of, has_key, holds, is_name, key_files, names, remove, with_keys_of, write, write_location}; }
    { use baton_core::keys::ring::{Entry, Keyring, probe, probe_for, service_error, sign_verified}; }
    { use baton_core::metrics_reference::{page}; }
    { use baton_core::namespaces::{Role, check, check_stored, configured, signpost}; }
    { use baton_core::namespaces::signpost::{path, plan}; }
    { use baton_core::place::{NodeArgs, StoppedNode, absolute_paths, home, home_to_write, open_options, put_file, republished}; }
    { use baton_core::place::republished::{in_force}; }
    { use baton_core::plan::{PlanArgs, operations, run}; }
    { use baton_core::plan::operations::{Operation, run}; }
    { use baton_core::profile::{ChainFile, FileDigest, History, MAX_FILE_BYTES, Profile, Reply, Request, Role, Standing, chain_file, fetch, judge, keys, provider}; }
    { use baton_core::profile::fetch::{Error, Fetched, Route, Session, Source}; }
    { use baton_core::profile::judge::{Difference, Needs, Shortage, differences, fixed_differences, shortage}; }
    { use baton_core::profile::keys::{Binding, KEYS, SharedKey, Values, effective, values}; }
    { use baton_core::profile::provider::{digest, name}; }
    { use baton_core::record::{CredentialsError, EtcdKey, EtcdTls, KubeconfigError, LeaseName, Location, LocationError, Settings}; }
    { use baton_core::recover::{RecoverArgs, run}; }
    { use baton_core::run::{rehearsal, run, takeover}; }
    { use baton_core::run::rehearsal::{Rehearsed, of_home, of_restore}; }
    { use baton_core::run::takeover::{QUEUE_FILE, forced_position, take_over}; }
    { use baton_core::signer_service::{args, prepare, run, serve}; }
    { use baton_core::signer_service::args::{InitArgs, ServeArgs, SignerArgs, SignerCommand}; }
    { use baton_core::start::{NoProducer, Start, access_warning, assumed, check, check_first, check_produces, check_services, prepare}; }
    { use baton_core::start::assumed::{creates_store}; }
    { use baton_core::store_tool::{GenerateArgs, TipView, View, inspect, run_generate}; }
    { use baton_core::tls_tool::{Pair, TlsCommand, TlsToolError, Validity, make_authority, make_client, make_node, run}; }
    { use baton_core::wiring::{Between, ClusterPorts, DaPorts, EnginePorts, ExtraPorts, Extras, Handles, Hears, Links, Make, Metrics, Node, OnStart, P2pPorts, Parts, PeerPorts, Pool, PoolLinks, RaftPorts, SequencerEvents, SequencerPorts, Settings, SignerPorts, StatePorts, SupervisorPorts, SyncerPorts, Threads, Wiring, checking_producer, finishing_producer, producer}; }
    { use baton_core::witness::{Absent}; }
    { use baton_devtools::{dev_da, devnet, load}; }
    { use baton_devtools::dev_da::{DEFAULT_BALANCE_UTIA, DevDa, DevDaConfig, DevDaError, StrictConfig, bind, bind_with}; }
    { use baton_devtools::devnet::{Args, Error, TIME_OVER, die_with_parent, home, member_state, plan, printer, probe, process, report, run, sample, succession, table}; }
    { use baton_devtools::devnet::home::{Error, certify, eth_chain_id, make}; }
    { use baton_devtools::devnet::member_state::{Change, Ending, Seen, State}; }
    { use baton_devtools::devnet::plan::{CHAIN_ID, ETH_CHAIN_ID, Member, NAMESPACE, NoRoom, Options, Ports, Role, TlsPlace, Wish, command_line, http_url, loopback, members, passphrase_file, ports}; }
    { use baton_devtools::devnet::printer::{Printer, now}; }
    { use baton_devtools::devnet::probe::{NodeView, Probe, view}; }
    { use baton_devtools::devnet::process::{die_with_parent, find, is_member, listens, signal, start, tail}; }
    { use baton_devtools::devnet::report::{Detail, Event, Listening, event_text, listening_text}; }
    { use baton_devtools::devnet::sample::{Error, follow}; }
    { use baton_devtools::devnet::succession::{Succession, TakenOver, longest}; }
    { use baton_devtools::devnet::table::{Row, compare, lines, redraw}; }
    { use baton_devtools::load::{Args, Error, pace, run, tally, target, transfers, verify}; }
    { use baton_devtools::load::pace::{Pace}; }
    { use baton_devtools::load::tally::{Counters, Summary, Tally}; }
    { use baton_devtools::load::target::{Outcome, Target, Wait, key}; }
    { use baton_devtools::load::transfers::{Summary}; }
    { use baton_devtools::load::verify::{Numbers, missing}; }
    { use baton_eth_rpc::{Api, CallLimits, Config, Metrics, Server, Submission, address_index, clients, error, forward, front, gateway, history, pending, proof, server}; }
    { use baton_eth_rpc::address_index::{Scope}; }
    { use baton_eth_rpc::clients::{ClientLimits, Network}; }
    { use baton_eth_rpc::error::{RpcError}; }
    { use baton_eth_rpc::forward::{Forward, Member, NoAnswer, Posted}; }
    { use baton_eth_rpc::front::{REQUEST_HEADER}; }
    { use baton_eth_rpc::gateway::{Gateway}; }
    { use baton_eth_rpc::history::{Config}; }
    { use baton_eth_rpc::pending::{follow_member}; }
    { use baton_eth_rpc::proof::{prove}; }
    { use baton_eth_rpc::server::{FORWARDED, Server}; }
    { use baton_evm::{Chain, Clock, Config, Evm, EvmHandle, GenesisError, OpenError, Shared, WrongRules, address_index, admission, block, build, chain, database, deposit, dev, envelope, ev_tx, execution, fees, filter, genesis, machine, pool, proof, proposer, receipt, remote, rpc, state, tables, trie, tx}; }
    { use baton_evm::address_index::{Scope}; }
    { use baton_evm::admission::{precheck, read, read_all}; }
    { use baton_evm::block::{Context, ExecutionOutput, Ran, after, changes, run}; }
    { use baton_evm::build::{Builder}; }
    { use baton_evm::chain::{Chain, Dumps, GenesisError, ImportedAccounts, Reading, extensions}; }
    { use baton_evm::chain::extensions::{Extensions, Rule, Scheduled, active}; }
    { use baton_evm::database::{Failure, ReadError, StateAt}; }
    { use baton_evm::deposit::{are_valid}; }
    { use baton_evm::dev::{FIRST_KEY, Key, blocks, evnode, slowest}; }
    { use baton_evm::dev::blocks::{Blocks, CALLER, CHAIN_ID, WRITER, creation, funds}; }
    { use baton_evm::dev::evnode::{GENESIS_HASH, genesis}; }
    { use baton_evm::dev::slowest::{Call, Slowest, calls}; }
    { use baton_evm::envelope::{Batch, Envelope, Sent, TxType, cost, executed}; }
    { use baton_evm::ev_tx::{Call, EvTx, SignedEvTx, TYPE, hash_of, is_ev_tx}; }
    { use baton_evm::execution::{Config, Evm, EvmHandle, OpenError, Shared, WrongRules, block_record, first_block, head, place, receipts}; }
    { use baton_evm::fees::{Change, DEFAULT_GAS_PER_BYTE, FeeRules, MAX_GAS_LIMIT, MAX_GAS_PER_BYTE, MAX_MIN_BASE_FEE, MIN_GAS_LIMIT, OutOfBounds, PRECOMPILE, Parameters, Report, abi, earned, units}; }
    { use baton_evm::fees::abi::{IChainParameters, accept_admin, propose_admin, transaction}; }
    { use baton_evm::fees::abi::IChainParameters::{AdminChanged, AdminProposed, IChainParametersCalls, IChainParametersEvents, ParametersChanged, acceptAdminCall, acceptAdminReturn, adminCall, adminReturn, parametersCall, parametersReturn, pendingAdminCall, pendingAdminReturn, proposeAdminCall, proposeAdminReturn, setFeeRecipientCall, setFeeRecipientReturn, setGasLimitCall, setGasLimitReturn, setGasPerByteCall, setGasPerByteReturn, setMinBaseFeeCall, setMinBaseFeeReturn, setParametersCall, setParametersReturn}; }
    { use baton_evm::fees::units::{GWEI, format_fee, parse_address, parse_fee}; }
    { use baton_evm::filter::{Filter}; }
    { use baton_evm::genesis::{Fund, dev_accounts, new, standard}; }
    { use baton_evm::genesis::standard::{Contract, MissingCode, WRAPPED_COIN, built_in, supplied}; }
    { use baton_evm::machine::{Machine, Runnable, mint, precompiles}; }
    { use baton_evm::machine::mint::{ADDRESS, INativeToken}; }
    { use baton_evm::machine::mint::INativeToken::{INativeTokenCalls, addToAllowListCall, addToAllowListReturn, allowlistCall, allowlistReturn, burnCall, burnReturn, mintCall, mintReturn, removeFromAllowListCall, removeFromAllowListReturn}; }
    { use baton_evm::machine::precompiles::{added, all}; }
    { use baton_evm::pool::{AccountState, Config, Content, Counts, Fate, Filter, Ledger, MAX_SUGGESTED_TIP, Mempool, Metrics, Obstacle, Order, PendingTx, Pool, Queue, Reading, Signatures, Sponsorship, Status, StoreLedger, Waiting}; }
    { use baton_evm::proof::{Proof, prove}; }
    { use baton_evm::proposer::{IProposerControl, PRECOMPILE, ProposerControl, SLOT, admin, confirmation, confirmed_by, next_proposer, pending_proposer, rotation_challenge, set_next_proposer, set_proven_proposer}; }
    { use baton_evm::proposer::IProposerControl::{IProposerControlCalls, adminCall, adminReturn, nextProposerCall, nextProposerReturn, setNextProposerCall, setNextProposerReturn}; }
    { use baton_evm::receipt::{Receipt, Receipts}; }
    { use baton_evm::remote::{Config, Dialect, Remote, RemoteHandle, Shared, accounts, client, driver, execution, gateway, hint, ledger, payload, record, rules, search, token, verdict}; }
    { use baton_evm::remote::accounts::{Sender, next_base_fee, read, read_with_code}; }
    { use baton_evm::remote::client::{CallError, Client, Seconds, code}; }
    { use baton_evm::remote::client::code::{INVALID_FORKCHOICE, NO_METHOD, TIMED_OUT, UNKNOWN_PAYLOAD, UNSUPPORTED_FORK}; }
    { use baton_evm::remote::driver::{BuildError, Driver, Fault}; }
    { use baton_evm::remote::execution::{Remote, RemoteHandle, Shared}; }
    { use baton_evm::remote::gateway::{Gateway}; }
    { use baton_evm::remote::hint::{read, write}; }
    { use baton_evm::remote::ledger::{ClientLedger}; }
    { use baton_evm::remote::payload::{BlockAttributes, ClientBlock, Payload, Seen, Wanted, taken}; }
    { use baton_evm::remote::record::{Head, Record, Records}; }
    { use baton_evm::remote::rules::{Forks, read}; }
    { use baton_evm::remote::search::{Found, MAX_INVALID_TXS, MOST, search}; }
    { use baton_evm::remote::token::{Secret}; }
    { use baton_evm::remote::verdict::{Before, MAX_UNCERTAIN_TXS, MOST_DOUBTFUL, Verdict}; }
    { use baton_evm::state::{AccountChange, State, StoredNodes, account, account_at, checkpoints, code, database, earned, forget, proof, records, slot, slot_at, tables, trie, undo}; }
    { use baton_evm::state::checkpoints::{Config}; }
    { use baton_evm::state::database::{Failure, ReadError, StateAt}; }
    { use baton_evm::state::proof::{Allow, Keys, MAX_AGE_BLOCKS, Overlay, Proof, Trees, attempt, charge, has_trees, retry_read, slot_key}; }
    { use baton_evm::state::records::{FIRST_VERIFIED, HISTORY, block_record, first_block, first_complete, first_verified, head, place, receipts, root}; }
    { use baton_evm::state::tables::{Account, BlockRecord, Head, Key, PlaceRecord, ReceiptRecord, SlotName, UndoRecord, damaged, decode, encode, node_key, read_slot, slot_bytes}; }
    { use baton_evm::state::trie::{Changes, Nodes, Trie}; }
    { use baton_evm::tables::{Account, BlockRecord, Head, Key, PlaceRecord, ReceiptRecord, SlotName, UndoRecord, damaged, decode, encode, node_key, read_slot, slot_bytes}; }
    { use baton_evm::trie::{Changes, Nodes, Trie}; }
    { use baton_evm::tx::{MAX_TX_BYTES, Refusal, Rules, Senders, Sent, check, check_without_code_limit, cost, decode}; }
    { use baton_evm_engine::{Chain, Clock, Config, Evm, EvmHandle, GenesisError, OpenError, WrongRules, dev, embedded, execution, fixtures, pool, remote, rules, state, workers}; }
    { use baton_evm_engine::dev::{FIRST_KEY, Key, blocks, evnode, slowest}; }
    { use baton_evm_engine::dev::blocks::{Blocks, CALLER, CHAIN_ID, WRITER, creation, funds}; }
    { use baton_evm_engine::dev::evnode::{GENESIS_HASH, genesis}; }
    { use baton_evm_engine::dev::slowest::{Call, Slowest, calls}; }
    { use baton_evm_engine::embedded::{Clock, Config, Evm, EvmHandle, OpenError, WrongRules, precheck}; }
    { use baton_evm_engine::execution::{block, build, filter, machine, receipt}; }
    { use baton_evm_engine::execution::block::{Context, ExecutionOutput, Ran, after, changes, run}; }
    { use baton_evm_engine::execution::build::{Builder}; }
    { use baton_evm_engine::execution::filter::{Filter}; }
    { use baton_evm_engine::execution::machine::{Machine, mint, precompiles}; }
    { use baton_evm_engine::execution::machine::mint::{ADDRESS, INativeToken}; }
    { use baton_evm_engine::execution::machine::mint::INativeToken::{INativeTokenCalls, addToAllowListCall, addToAllowListReturn, allowlistCall, allowlistReturn, burnCall, burnReturn, mintCall, mintReturn, removeFromAllowListCall, removeFromAllowListReturn}; }
    { use baton_evm_engine::execution::machine::precompiles::{added, all}; }
    { use baton_evm_engine::execution::receipt::{Receipt, Receipts}; }
    { use baton_evm_engine::fixtures::{ev_tx, extensions, queue}; }
    { use baton_evm_engine::fixtures::ev_tx::{ORDER, as_sent_by_wallets, sign, transfer, with_high_s}; }
    { use baton_evm_engine::fixtures::extensions::{CALLS_F101_STATICALLY, CALLS_STATICALLY, CLEARS_SLOT, DELEGATES, DELEGATES_TO_F101, FACTORY, FEE, MINIMUM, NO_CHANGE, PAYEE, PENNILESS, RECIPIENT, REVERTS, SINK, STORES_MEMORY, TIP, WRITES_MEMORY, as_eip1559, batch, call, create, extended, extended_genesis, owned_by, pay, set, single, unsigned}; }
    { use baton_evm_engine::fixtures::queue::{FakeQueue, start, start_on}; }
    { use baton_evm_engine::pool::{AccountState, Config, Content, Counts, Fate, Filter, Ledger, MAX_SUGGESTED_TIP, Mempool, Metrics, Obstacle, Order, PendingTx, Pool, Queue, Reading, Signatures, Sponsorship, Status, StoreLedger, Waiting}; }
    { use baton_evm_engine::remote::{Config, Dialect, Remote, RemoteHandle, accounts, client, code_limit, driver, hint, ledger, payload, record, rules, search, token, verdict}; }
    { use baton_evm_engine::remote::accounts::{Sender, next_base_fee, read, read_with_code}; }
    { use baton_evm_engine::remote::client::{CallError, Client, Seconds, code}; }
    { use baton_evm_engine::remote::client::code::{INVALID_FORKCHOICE, NO_METHOD, TIMED_OUT, UNKNOWN_PAYLOAD, UNSUPPORTED_FORK}; }
    { use baton_evm_engine::remote::code_limit::{is_only_pools_limit}; }
    { use baton_evm_engine::remote::driver::{BuildError, Driver, Fault}; }
    { use baton_evm_engine::remote::hint::{read, write}; }
    { use baton_evm_engine::remote::ledger::{ClientLedger}; }
    { use baton_evm_engine::remote::payload::{BlockAttributes, ClientBlock, Payload, Seen, Wanted, taken}; }
    { use baton_evm_engine::remote::record::{Head, Record, Records}; }
    { use baton_evm_engine::remote::rules::{Forks, read}; }
    { use baton_evm_engine::remote::search::{Found, MAX_INVALID_TXS, MOST, search}; }
    { use baton_evm_engine::remote::token::{Secret}; }
    { use baton_evm_engine::remote::verdict::{Before, MAX_UNCERTAIN_TXS, MOST_DOUBTFUL, Verdict}; }
    { use baton_evm_engine::rules::{admission, chain, checks, deposit, envelope, ev_tx, fee_admin, fees, genesis, proposer, runnable, senders, tx}; }
    { use baton_evm_engine::rules::admission::{read, read_all}; }
    { use baton_evm_engine::rules::chain::{Chain, Dumps, GenesisError, ImportedAccounts, Reading, extensions}; }
    { use baton_evm_engine::rules::chain::extensions::{Extensions, Rule, Scheduled, active}; }
    { use baton_evm_engine::rules::checks::{check, check_without_code_limit}; }
    { use baton_evm_engine::rules::deposit::{are_valid}; }
    { use baton_evm_engine::rules::envelope::{Batch, Envelope, Sent, TxType, cost, executed}; }
    { use baton_evm_engine::rules::ev_tx::{Call, EvTx, SignedEvTx, TYPE, hash_of, is_ev_tx}; }
    { use baton_evm_engine::rules::fee_admin::{Stored}; }
    { use baton_evm_engine::rules::fees::{Change, DEFAULT_GAS_PER_BYTE, FeeRules, MAX_GAS_LIMIT, MAX_GAS_PER_BYTE, MAX_MIN_BASE_FEE, MIN_GAS_LIMIT, OutOfBounds, PRECOMPILE, Parameters, Report, abi, floor, units}; }
    { use baton_evm_engine::rules::fees::abi::{IChainParameters, accept_admin, propose_admin, transaction}; }
    { use baton_evm_engine::rules::fees::abi::IChainParameters::{AdminChanged, AdminProposed, IChainParametersCalls, IChainParametersEvents, ParametersChanged, acceptAdminCall, acceptAdminReturn, adminCall, adminReturn, parametersCall, parametersReturn, pendingAdminCall, pendingAdminReturn, proposeAdminCall, proposeAdminReturn, setFeeRecipientCall, setFeeRecipientReturn, setGasLimitCall, setGasLimitReturn, setGasPerByteCall, setGasPerByteReturn, setMinBaseFeeCall, setMinBaseFeeReturn, setParametersCall, setParametersReturn}; }
    { use baton_evm_engine::rules::fees::floor::{price}; }
    { use baton_evm_engine::rules::fees::units::{GWEI, format_fee, parse_address, parse_fee}; }
    { use baton_evm_engine::rules::genesis::{Fund, dev_accounts, new, standard}; }
    { use baton_evm_engine::rules::genesis::standard::{Contract, MissingCode, WRAPPED_COIN, built_in, supplied}; }
    { use baton_evm_engine::rules::proposer::{IProposerControl, PRECOMPILE, ProposerControl, SLOT, admin, confirmation, confirmed_by, next_proposer, pending_proposer, rotation_challenge, set_next_proposer, set_proven_proposer}; }
    { use baton_evm_engine::rules::proposer::IProposerControl::{IProposerControlCalls, adminCall, adminReturn, nextProposerCall, nextProposerReturn, setNextProposerCall, setNextProposerReturn}; }
    { use baton_evm_engine::rules::runnable::{Runnable}; }
    { use baton_evm_engine::rules::senders::{Senders}; }
    { use baton_evm_engine::rules::tx::{Duplicate, MAX_TX_BYTES, Refusal, Rules, decode}; }
    { use baton_evm_engine::state::{AccountChange, State, StoredNodes, account, account_at, checkpoints, code, database, earned, forget, proof, records, slot, slot_at, tables, trie, undo}; }
    { use baton_evm_engine::state::checkpoints::{Config}; }
    { use baton_evm_engine::state::database::{Failure, ReadError, StateAt}; }
    { use baton_evm_engine::state::proof::{Allow, Keys, MAX_AGE_BLOCKS, Overlay, Proof, Trees, attempt, charge, has_trees, retry_read, slot_key}; }
    { use baton_evm_engine::state::records::{FIRST_VERIFIED, HISTORY, block_record, first_block, first_complete, first_verified, head, place, receipts, root}; }
    { use baton_evm_engine::state::tables::{Account, BlockRecord, Head, Key, PlaceRecord, ReceiptRecord, SlotName, UndoRecord, damaged, decode, encode, node_key, read_slot, slot_bytes}; }
    { use baton_evm_engine::state::trie::{Changes, Nodes, Trie}; }
    { use baton_evm_engine::workers::{BACKGROUND, INTAKE}; }
    { use baton_messages::{app_calls, archive, chain, clock, cluster, codec, command, control, da, da_deadline, da_limit, da_network, engine, epoch, executor, floor, follow, forced, forced_network, genesis, hint, history, key_proof, mutation, p2p, pace, raft, reads, reason, relay, repair, report, roster, sequencer, settings, signer, snapshot, status, supervisor, sync, syncer, timing, tips, types, wire}; }
    { use baton_messages::app_calls::{AppCallError, AppCalls, AppHandler, CallApp, ServeApp}; }
    { use baton_messages::archive::{ArchiveView, GetArchiveView, LimitPruning}; }
    { use baton_messages::chain::{Block, DaHeaderEnvelope, Data, Header, LegacyHeaderFields, Metadata, P2pData, P2pSignedHeader, SignedData, SignedHeader, Signer, State, Version}; }
    { use baton_messages::clock::{CheckClock, ClockHealthChanged, ClockReading, MAX_UNCHECKED_STEP, READING_TIMEOUT, ReadClocks}; }
    { use baton_messages::cluster::{AskDa, BroadcastCondition, Campaign, ChangeError, ChangeMembers, ClusterView, CollectDaHeads, CommandAudited, CompareSettings, Condition, ConditionReceived, DiskSpace, FetchBlocks, FetchError, FetchedBlock, ForwardError, ForwardTxs, ForwardedTxs, GetCluster, HandOff, HandOffError, HandedOff, HandshakeRefused, Heartbeats, LeaderHint, MemberChange, MemberKeys, MemberNames, MemberSettings, MemberTold, MemberView, MembersChanged, MembershipDenialChanged, Pause, PlanChange, PlannedChange, PrepareStop, Repost, Resume, Stand, StandingChanged, StartElection, StopRefused, SurveyKeys, TellCondition, TransferError, TransferLeadership}; }
    { use baton_messages::codec::{CodecError, FORMAT_VERSION, MAX_BLOCK_BYTES, MAX_ENCODED, decode, decode_first, decode_within, encode}; }
    { use baton_messages::command::{BlockEntry, COMMAND_VERSION, Command, DaNote, DaProgress, FIRST_COMMAND_VERSION, FORCED_VERSION, ForcedPosition, HeaderSignature, Lane, MAX_PAUSE_REASON, PAUSE_VERSION, QueueEntry, ROSTER_VERSION, Refusal, SHARED_VERSION, Submitted, Verdict}; }
    { use baton_messages::control::{AccessRole, CallControl, ClientCertificate, ControlCallError, ControlPorts, HandOffInTerm, KeyEntry, KeyTable, MAX_KEYS, MAX_KEY_VALUE_BYTES, Options, PauseInTerm, PlanHandOff, Principal, ServeControl, WriteKey}; }
    { use baton_messages::da::{AwaitDaBlock, Blob, CollectDaReadings, CollectDaTrials, DaError, DaHead, DaReading, DaReceipt, DaStateChanged, DaTrial, GetBlobs, GetDaHead, GetDaHeader, HasMempool, MempoolWaitChanged, Namespace, SubmitBlobs, SubmitFailure, SubmitUntil, TryPosting, blob_commitment}; }
    { use baton_messages::da_deadline::{DaDeadline, Fee, TIMEOUT_BLOCKS}; }
    { use baton_messages::da_limit::{DaLimit, DaLimitChanged, GetDaLimit, GetHeldBytes}; }
    { use baton_messages::da_network::{DA_NETWORK_KEY, DaNetworkSeen, MAX_NETWORK_ID_BYTES, Standing, is_far_below}; }
    { use baton_messages::engine::{BlockExecuted, BuildBlock, Built, EngineError, EngineHealthChanged, EnginePosition, EngineWorked, ExecuteBlock, Executed, ExecutionInfo, FilterStatus, FilterTxs, GetExecutionInfo, GetLastWork, GetNextProposer, GetPosition, InitChain, PendingTxs, Prune, Rollback, SetFinal, TxResult, Work}; }
    { use baton_messages::epoch::{Epoch, Epochs}; }
    { use baton_messages::executor::{ProductionChanged}; }
    { use baton_messages::floor::{Claim, FLOOR_KEY, Floor, GetDurableHeight, LostRange, ResumeBefore, ReviewFloor}; }
    { use baton_messages::follow::{Candidate, CatchUpView, CheckHeaders, DaGapChanged, DaHint, DaPruned, DaRead, FollowView, ForcedIncluded, ForcedLeftOut, ForkFound, GetObserverView, GetSyncView, Judged, ObserverView, Offer, Origin, Piece, PieceStatus, ProductionWaits, RetrievalChanged, RotationSuspected, SyncView, Taken}; }
    { use baton_messages::forced::{AwaitForced, Forced, ForcedTx, NextForced, OWED_BYTES}; }
    { use baton_messages::forced_network::{ForcedNetwork, da_height}; }
    { use baton_messages::genesis::{Genesis, GenesisError, Rule, repeated_keys}; }
    { use baton_messages::hint::{BuildHint, HintShared, MAX_HINT, ShareHint}; }
    { use baton_messages::history::{CompareHistory, EngineHistory, FetchHistory, FetchedHistory, GetEngineHistory, GetHistoryView, HistoryError, HistoryItem, HistoryRange, HistorySource, HistoryView, OldBlock, Parts, ReadHistory, StoreHistory, VerifiedHistory}; }
    { use baton_messages::key_proof::{KeyProof, ProveKey, is_message, message}; }
    { use baton_messages::mutation::{Mutation, inherit, plant, planted}; }
    { use baton_messages::p2p::{ExchangePeerAddresses, FetchByHash, FetchData, FetchError, FetchHead, FetchHeaders, Fetched, FromPeer, GetNetInfo, Given, Gossiped, Item, MAX_ADDRESS, MAX_FETCH, MAX_FETCHED_BYTES, MAX_HEADS, MAX_JUDGED, MAX_PENDING_GOSSIP, MeetMembers, NetView, NotPublished, Offence, PeerChanged, PeerId, PeerView, PublishBlock, PublishTail, ReportPeer, Verdict}; }
    { use baton_messages::pace::{GetStepTimes, Step, StepTimed, StepTimes, SurveyStepTimes}; }
    { use baton_messages::raft::{Applied, BlocksApplied, Committed, GetRaftView, LeadershipChanged, LeaseChanged, ProposeBlock, ProposeError, RaftHealthChanged, RaftView, Record, Settle, TermApplied}; }
    { use baton_messages::reads::{AwaitFresh, GetReadIndex, GetReadsView, ReadError, ReadMode, ReadsView, Stage}; }
    { use baton_messages::reason::{Effect, Ends, Kind, Reason, ReasonsFound, Row, Scope}; }
    { use baton_messages::relay::{Acknowledge, Acknowledging, AdmitPosts, Admitted, PostResults, ProposeQueue, RelayError, RelayPosts, RelayedPost, Repeats, SendToLeader}; }
    { use baton_messages::repair::{Repair, RepairMembers}; }
    { use baton_messages::report::{DaReport, DaReported, MAX_COMMITMENTS, Outcome, Submission}; }
    { use baton_messages::roster::{MAX_ROSTER_BYTES, ROSTER_KEY, Roster, STATEMENTS}; }
    { use baton_messages::sequencer::{AwaitError, AwaitTx, AwaitTxs, Batch, CheckBacklog, CheckQueued, CountAccepted, DROPPED_BY_OPERATOR, DropTxs, DroppedBy, FindTxs, Found, GetQueueView, HoldTxs, Level, NextBatch, Outcome, PostEach, PostTxs, Posted, QueueChanged, QueueView, Receipt, Results, SubmitError, SubmitTxs, TxsProposed, WhichWait}; }
    { use baton_messages::settings::{AdoptSettings, ClusterSettings, Conflict, Difference, FROM_BLOCK, MAX_SETTINGS, MAX_SETTING_BYTES, Rules, SettingsEntry, SettingsRecord}; }
    { use baton_messages::signer::{CheckGuard, GetSignerView, KeyView, MAX_UNSIGNED_TAIL, NoteSigned, STALE_GRANT, SignAgain, SignData, SignEnvelope, SignError, SignHeader, SignerView}; }
    { use baton_messages::snapshot::{FetchChunk, FindSnapshots, ImportError, ImportState, MAX_SNAPSHOT_ANSWER, MAX_SNAPSHOT_REQUEST, Manifest, NoChunk, Offer, RequireTrial, SnapshotAnswer, SnapshotRefused, SnapshotRequest, TakeSnapshot, protocol}; }
    { use baton_messages::status::{GetNodeStatus, NodeChanged, NodeStatus}; }
    { use baton_messages::supervisor::{CheckAgain, DiskHealthChanged, Drain, Eligibility, FILLS_UP, Failover, FollowerLagged, GetSupervisorView, HoldSubmissions, IntegrityStop, LOW_DISK_MARKER, LeadershipAudited, Shutdown, StartProducing, StopProducing, SupervisorView}; }
    { use baton_messages::sync::{Condvar, Mutex, MutexGuard, RwLock, RwLockReadGuard, RwLockWriteGuard}; }
    { use baton_messages::syncer::{ExecutionFollowed, ExecutionTrouble}; }
    { use baton_messages::timing::{DURATIONS, Latency, MeasureTiming, Measurement, MemberTiming, OVERTIME, Outcome, Probe, TimingError}; }
    { use baton_messages::tips::{CheckResume, CollectFreshEvidence, DaEvidence, FinishResume, GetDaEvidence, GetFreshEvidence, HeaderSeen, MemberTip, RESUME_AWAITS_DA, SupportWitnesses, SurveyTips, TipDoubted, TipReport, TipSurvey, awaits_da}; }
    { use baton_messages::types::{DaHeight, Grant, Hash, Height, LogIndex, Member, MemberId, Place, RECORD_NAME, Role, StateRoot, Term, Timestamp, Tip, Tx, is_record_address}; }
    { use baton_messages::wire::{WireError, control, exchange, executor, glance, keys, lenient, p2p, proto, records, rpc, validate}; }
    { use baton_messages::wire::control::{Json, Nothing, admin, evnode}; }
    { use baton_messages::wire::control::admin::{AddRequest, AdoptSettingsRequest, AdoptSettingsResponse, ChangeResponse, Document, DropTransactionsRequest, ExecuteRequest, ExecuteResponse, HandOffRequest, HandOffResponse, ImportTransactionsRequest, ListQueueRequest, ListQueueResponse, LogLevelRequest, LogLevelResponse, MemberRequest, Members, Outcome, Outcomes, PromoteRequest, QueuedTransaction, ReplaceRequest, RepostRequest, RepostResponse, Request, StopRequest, TakeSnapshotResponse}; }
    { use baton_messages::wire::control::evnode::{CompleteHandoffRequest, CompleteHandoffResponse, HealthResponse, LeadershipTerm, PrepareHandoffRequest, PrepareHandoffResponse, StartSequencerRequest, StartSequencerResponse, StatusResponse, StopSequencerRequest, StopSequencerResponse, UnsafeHead}; }
    { use baton_messages::wire::exchange::{Framed, HeaderRequest, HeaderResponse, MAX_AMOUNT, MAX_MESSAGE, Status, frame, split_frame}; }
    { use baton_messages::wire::executor::{ExecuteTxsRequest, ExecuteTxsResponse, FilterTxsRequest, FilterTxsResponse, GetExecutionInfoResponse, GetPositionResponse, GetTxsResponse, InitChainRequest, InitChainResponse, RollbackRequest, SetFinalRequest, TxBatch}; }
    { use baton_messages::wire::glance::{Glance, LenientFields}; }
    { use baton_messages::wire::keys::{KeyError, KeyType, PublicKey, vouch}; }
    { use baton_messages::wire::lenient::{Glance, LenientFields}; }
    { use baton_messages::wire::p2p::{KAD_PROTOCOL, MAX_PUBSUB_RPC, MAX_TXS, PUBSUB_PROTOCOL, Service, rendezvous_key}; }
    { use baton_messages::wire::proto::{DaHeaderEnvelope, Data, Header, MAX_LEGACY_FIELD, MAX_UNKNOWN_HEADER_BYTES, Metadata, P2pData, P2pSignedHeader, SignedData, SignedHeader, Signer, State, Timestamp, Version}; }
    { use baton_messages::wire::records::{Batch, RaftBlockState, SequencerDaCheckpoint}; }
    { use baton_messages::wire::rpc::{Block, Empty, GetBlockRequest, GetBlockResponse, GetGenesisDaHeightResponse, GetHealthResponse, GetMetadataRequest, GetMetadataResponse, GetNamespaceResponse, GetNetInfoResponse, GetP2pStoreInfoResponse, GetPeerInfoResponse, GetPublicResponse, GetSignerInfoResponse, GetStateResponse, HealthStatus, Identifier, NetInfo, P2pStoreEntry, P2pStoreSnapshot, PeerInfo, SignRequest, SignResponse}; }
    { use baton_messages::wire::validate::{EnvelopeKind, Invalid, MAX_DRIFT, MAX_P2P_DRIFT, NotNext, Payload}; }
    { use baton_ports::{archive, barrier, build, da, da_cost, debug_with, engine, gathering, health, http, journal, key, metrics, p2p, serde_formats, signer, spans, step, transport, vote_store, world}; }
    { use baton_ports::archive::{ColdObject, Objects}; }
    { use baton_ports::barrier::{Gate, Reads}; }
    { use baton_ports::build::{Filtered, batch, filtered, next_block, next_second, time_after, until_later_second}; }
    { use baton_ports::da::{DaLayer, Proof, credentials, json, signer}; }
    { use baton_ports::da::credentials::{AuthToken, advice, shown}; }
    { use baton_ports::da::json::{BlobJson, CommitmentJson, HeaderJson, NamespaceJson, SubmissionJson, SubmitOptions, SubscriptionJson, is_object}; }
    { use baton_ports::da::signer::{TxSigner, Window}; }
    { use baton_ports::da_cost::{DEFAULT_GAS_PRICE, MAX_CELESTIA_BLOB_BYTES, Pricing, UTIA_PER_TIA}; }
    { use baton_ports::engine::{Activity, BlockTimeout, Execution, HintOutcome, ImportProgress, ImportStep, Importer, Metrics, Sharing, Working, import_records, kv}; }
    { use baton_ports::engine::kv::{Config, Kv, Listing, OpenError, PoolLimits, Roots, Stats, View}; }
    { use baton_ports::gathering::{ENOUGH_TXS, Gathering, limit}; }
    { use baton_ports::health::{CAUGHT_UP_DA_LAG, Check, Checked, MIN_SILENCE, NEEDS_LEADER, NOT_A_VOTER, Part, is_advisory, needs_repair}; }
    { use baton_ports::http::{Proxy, builder, for_tool, is_local}; }
    { use baton_ports::journal::{DENIAL_CAUSE, Event, GetRecent, Leadership, Line, Lists, Now, Posted, RecentView, Takeover}; }
    { use baton_ports::key::{FileKey, Key, KeyFailure, PROBE, Signing, Urgency, chain_probe, data_key, read_chain_probe}; }
    { use baton_ports::metrics::{Registrar}; }
    { use baton_ports::p2p::{Config, Parts, PeerLimits, RangeLimits, SnapshotLimits, network}; }
    { use baton_ports::p2p::network::{AskFailure, AskId, Command, Event, LONGEST_REPLY, MAX_ANSWER, Network, Overloaded, Token}; }
    { use baton_ports::serde_formats::{hex_hash, rfc3339}; }
    { use baton_ports::serde_formats::hex_hash::{deserialize, serialize}; }
    { use baton_ports::serde_formats::rfc3339::{deserialize, serialize}; }
    { use baton_ports::signer::{FileGuard, access, files, guard, slot}; }
    { use baton_ports::signer::access::{Facts, Process, Verdict, judge, keep_permissions}; }
    { use baton_ports::signer::files::{FileError, Overwrite, create_directory, read_private, read_public, utf8, write_private}; }
    { use baton_ports::signer::guard::{GuardIo, GuardStore}; }
    { use baton_ports::signer::slot::{ChainId, MAX_CHAIN_ID, Record, SLOT_BYTES, Slots, Verdict, judge}; }
    { use baton_ports::spans::{TARGET, Trace, enable, is_enabled}; }
    { use baton_ports::transport::{CallError, Caller, Class, Gone, Names, NoTransport, Nobody, Serve, Transport, progress, silence, transfer_time}; }
    { use baton_ports::transport::progress::{LONGEST_TRANSFER, PROGRESS_INTERVAL, unless_stalled}; }
    { use baton_ports::transport::silence::{BEACONS_PER_LIMIT, Silence}; }
    { use baton_ports::vote_store::{Reply, Stored, ThirdVote, VoteStore, VoteStoreError, VoteStores}; }
    { use baton_ports::world::{Clock, World}; }
    { use baton_runtime::{app, archive, backup, clock, config, da_account, deadlines, engines, import, init, keys, namespaces, place, profile, record, run, start, this_thread, version}; }
    { use baton_runtime::app::{Admit, App, BlockFees, ChainFile, EngineProbe, Fault, Intake, KV, MakeExplorer, MakeTx, Opened, Reads, Register, Serve, Site, Stage, StoppedEngine, claim, describe, engine, engine_api, evm, find, grpc, keeps_state_in_store, make_tx, names, pool, register, stopped_engine}; }
    { use baton_runtime::app::describe::{Ethereum, describe, is_ethereum}; }
    { use baton_runtime::app::engine_api::{EngineApi, config}; }
    { use baton_runtime::app::evm::{EvmApp, chain_of}; }
    { use baton_runtime::app::grpc::{GrpcEngine, NAME, address, connection, execution}; }
    { use baton_runtime::app::grpc::connection::{Address, CallError, Connection, LONGEST_ANSWER}; }
    { use baton_runtime::app::grpc::execution::{Config, Remote}; }
    { use baton_runtime::app::pool::{actor}; }
    { use baton_runtime::archive::{failed, open, pinned}; }
    { use baton_runtime::backup::{CONFIG, CheckpointLock, DA_ACCOUNT, DRILL_MARK, GENESIS, GUARD, MOVED, SETTINGS, SIGNER, SNAPSHOT_PIN, STORE, failed, names, remove, sources}; }
    { use baton_runtime::clock::{SystemClock}; }
    { use baton_runtime::config::{Audit, BootstrapMode, Cluster, Config, ConfigError, Da, Engine, EngineKind, Env, First, Flags, Kv, Log, Metrics, Misfit, Node, P2p, Peer, Queue, Raft, Rpc, Said, Secret, SettingOrigin, Settings, SnapshotSettings, Source, Warning, YamlValueError, archive_url, celestia, cluster, config_file, control, file, flags, key, old, recommended, reference, rules, settings, signer, table, template, text, tx_signer, value}; }
    { use baton_runtime::config::archive_url::{ArchiveUrl}; }
    { use baton_runtime::config::celestia::{celestia_config}; }
    { use baton_runtime::config::cluster::{BootstrapMode, Cluster, EntryError, First, Peer, first_roster, is_dialled, is_loopback, is_name}; }
    { use baton_runtime::config::control::{Control}; }
    { use baton_runtime::config::file::{File, YamlValueError, read_yaml}; }
    { use baton_runtime::config::flags::{}; }
    { use baton_runtime::config::key::{Key, Treatment, TypedKey}; }
    { use baton_runtime::config::old::{Now, OLD, Old, find}; }
    { use baton_runtime::config::recommended::{RECOMMENDED, Recommendation, Scope, is_plain_default, unset}; }
    { use baton_runtime::config::reference::{page}; }
    { use baton_runtime::config::rules::{TX_FRAME, build, submit_options}; }
    { use baton_runtime::config::settings::{Env, Flags, Setting, Settings, Source}; }
    { use baton_runtime::config::signer::{Source, data_key_from, is_access_flag, is_external, is_path, is_unused, key_name, locates_key, location, parse_address}; }
    { use baton_runtime::config::table::{ARCHIVE_ACCESS_KEY_ID, ARCHIVE_CHECK_INTERVAL, ARCHIVE_CHECK_RATE, ARCHIVE_ENDPOINT, ARCHIVE_IDLE_INTERVAL, ARCHIVE_INTERVAL, ARCHIVE_KEEP_BLOCKS, ARCHIVE_KEEP_SNAPSHOTS, ARCHIVE_REGION, ARCHIVE_RESTORE_WITHOUT_PEERS, ARCHIVE_SECRET_ACCESS_KEY, ARCHIVE_SNAPSHOT_INTERVAL, ARCHIVE_URL, AUDIT_EMPTY_BLOCKS_PER_LINE, AUDIT_EVENTS_PATH, AUDIT_KEEP, AUDIT_MAX_BYTES, AUDIT_PATH, BLOCK_MAX_BYTES, CLEAR_CACHE, CONTROL_ACCESS, CONTROL_ADDRESS, CONTROL_RATE_LIMIT, CONTROL_STRICT_ACCESS, CONTROL_TLS_CA, CONTROL_TLS_CERT, CONTROL_TLS_KEY, DA_ADDRESS, DA_AUTH_TOKEN, DA_BATCHING_STRATEGY, DA_BATCH_MAX_DELAY, DA_BATCH_MIN_ITEMS, DA_BATCH_SIZE_THRESHOLD, DA_BLOCK_TIME, DA_DATA_NAMESPACE, DA_FORCED_INCLUSION_NAMESPACE, DA_FORCED_OMISSION, DA_MAX_BLOB_BYTES, DA_MAX_RESPONSE_BYTES, DA_MAX_SUBMIT_ATTEMPTS, DA_MEMPOOL_TTL, DA_NAMESPACE, DA_REQUEST_TIMEOUT, DA_SIGNING_ADDRESSES, DA_START_HEIGHT, DA_SUBMITS_PER_ACCOUNT, DA_SUBMIT_OPTIONS, DA_TX_SIGNER_ENABLED, DA_TX_SIGNER_GRPC_ADDRESS, DA_TX_SIGNER_GRPC_AUTH_TOKEN, DA_TX_SIGNER_GRPC_TLS, DA_TX_SIGNER_KEYRING_BACKEND, DA_TX_SIGNER_KEYRING_DIR, DA_TX_SIGNER_KEY_NAME, DA_TX_SIGNER_PASSPHRASE_FILE, DB_PATH, DISK_MIN_FREE, ENGINE_CALL_TIMEOUT, ENGINE_KIND, ENGINE_KV_POOL, ENGINE_KV_ROOTS, ENGINE_OPTIONS, ETH_ADDRESS, ETH_ADDRESS_INDEX, ETH_ALLOW_UNPROTECTED_TXS, ETH_ANNOUNCED_PROPOSER, ETH_CALL_GAS, ETH_CALL_MEMORY, ETH_CALL_TIMEOUT, ETH_CLIENT_BACKLOG, ETH_CLIENT_CONCURRENCY, ETH_CLIENT_FILTERS, ETH_CLIENT_RATE, ETH_COIN_SYMBOL, ETH_EXEMPT_CLIENTS, ETH_FORWARD, ETH_GENESIS, ETH_HOSTS, ETH_KEEP_STATES, ETH_LOG_BLOCKS, ETH_MAX_TX_GAS, ETH_MAX_TX_TIP, ETH_MIN_TIP, ETH_NAMESPACES, ETH_ORDER, ETH_ORIGINS, ETH_PROOF_BLOCKS, ETH_PROOF_CHANGES, ETH_PROXIES, ETH_PROXY_HEADER, ETH_PUBLIC_URL, ETH_SENDER_TXS, ETH_STRICT_LOOKUPS, ETH_THREADS, ETH_TRACE_BYTES, ETH_TX_LIFETIME, EVM_DIALECT, EVM_ENGINE_URL, EVM_ETH_URL, EVM_FEE_RECIPIENT, EVM_GENESIS_HASH, EVM_JWT_SECRET_FILE, INSTRUMENTATION_MAX_OPEN_CONNECTIONS, INSTRUMENTATION_NAMESPACE, INSTRUMENTATION_PPROF, INSTRUMENTATION_PPROF_LISTEN_ADDR, INSTRUMENTATION_PROMETHEUS, INSTRUMENTATION_PROMETHEUS_LISTEN_ADDR, INSTRUMENTATION_TRACING, INSTRUMENTATION_TRACING_ENDPOINT, INSTRUMENTATION_TRACING_SAMPLE_RATE, INSTRUMENTATION_TRACING_SERVICE_NAME, KEYS, KV_ADVERTISE, KV_LISTEN, LOG_FILTER, LOG_FORMAT, LOG_LEVEL, LOG_TRACE, NODE_AGGREGATOR, NODE_ARCHIVE, NODE_BASED_SEQUENCER, NODE_BLOCK_TIME, NODE_CATCHUP_TIMEOUT, NODE_CONFIRM_TIP, NODE_KEEP_BLOCKS, NODE_LAZY_BLOCK_INTERVAL, NODE_LAZY_MODE, NODE_LIGHT, NODE_MAX_CLOCK_DRIFT, NODE_MAX_PENDING_HEADERS_AND_DATA, NODE_PROMOTABLE, NODE_PRUNE_HEADERS, NODE_READINESS_MAX_BLOCKS_BEHIND, NODE_READINESS_WINDOW_SECONDS, NODE_SCRAPE_INTERVAL, NODE_STRICT_ENV, NODE_TRUSTED_BLOCK, NODE_TRUST_TIP, P2P_ALLOWED_PEERS, P2P_BLOCKED_PEERS, P2P_DISABLE_CONNECTION_GATER, P2P_LISTEN_ADDRESS, P2P_PEERS, PRUNING_PRUNING_INTERVAL, PRUNING_PRUNING_KEEP_RECENT, PRUNING_PRUNING_MODE, QUEUE_MAX_BYTES, QUEUE_MAX_TXS, QUEUE_MAX_WAITING, RAFT_ADVERTISE, RAFT_BOOTSTRAP, RAFT_DETECT_SILENCE, RAFT_DIAL, RAFT_ELECTION_TIMEOUT, RAFT_ELECTION_TIMEOUT_MAX, RAFT_ELECTION_TIMEOUT_MIN, RAFT_ENABLE, RAFT_HEARTBEAT_INTERVAL, RAFT_HEARTBEAT_TIMEOUT, RAFT_JOIN, RAFT_LEADER_LEASE_TIMEOUT, RAFT_NODE_ID, RAFT_PEERS, RAFT_RAFT_ADDR, RAFT_RAFT_DIR, RAFT_RECORD_CA, RAFT_RECORD_CERT, RAFT_RECORD_CONTEXT, RAFT_RECORD_KEY, RAFT_RECORD_KUBECONFIG, RAFT_RECORD_URL, RAFT_ROSTER, RAFT_SEND_TIMEOUT, RAFT_SNAPSHOT_THRESHOLD, RAFT_SNAP_COUNT, RAFT_TLS_CA, RAFT_TLS_CERT, RAFT_TLS_INSECURE_LOOPBACK, RAFT_TLS_KEY, RAFT_TRAILING_LOGS, RAFT_WITNESS, RESTORE, RPC_ADDRESS, RPC_ADVERTISE, RPC_ENABLE_DA_VISUALIZATION, RPC_IDLE_TIMEOUT, RPC_READS, Restore, SEQUENCER_ACKNOWLEDGE, SEQUENCER_REPLAY_WINDOW, SIGNER_DATA_KEY_FROM, SIGNER_GRPC_ADDRESS, SIGNER_GRPC_CA_FILE, SIGNER_GRPC_CERT_FILE, SIGNER_GRPC_KEY_FILE, SIGNER_GRPC_MAX_RETRIES, SIGNER_GRPC_TIMEOUT, SIGNER_KMS_AWS_ENDPOINT, SIGNER_KMS_AWS_KEY_ID, SIGNER_KMS_AWS_MAX_RETRIES, SIGNER_KMS_AWS_PROFILE, SIGNER_KMS_AWS_REGION, SIGNER_KMS_AWS_TIMEOUT, SIGNER_KMS_GCP_CREDENTIALS_FILE, SIGNER_KMS_GCP_ENDPOINT, SIGNER_KMS_GCP_KEY_NAME, SIGNER_KMS_GCP_MAX_RETRIES, SIGNER_KMS_GCP_TIMEOUT, SIGNER_KMS_PROVIDER, SIGNER_MAX_UNSIGNED_BLOCKS, SIGNER_PASSPHRASE_FILE, SIGNER_PKCS11_KEY_ID, SIGNER_PKCS11_KEY_LABEL, SIGNER_PKCS11_MAX_RETRIES, SIGNER_PKCS11_MODULE, SIGNER_PKCS11_PIN_FILE, SIGNER_PKCS11_TIMEOUT, SIGNER_PKCS11_TOKEN_LABEL, SIGNER_ROTATED_ADDRESS, SIGNER_SIGNER_PATH, SIGNER_SIGNER_TYPE, SIGNER_VAULT_ADDRESS, SIGNER_VAULT_CA_FILE, SIGNER_VAULT_KEY, SIGNER_VAULT_KEY_VERSION, SIGNER_VAULT_MAX_RETRIES, SIGNER_VAULT_MOUNT, SIGNER_VAULT_NAMESPACE, SIGNER_VAULT_TIMEOUT, SIGNER_VAULT_TOKEN_FILE, SNAPSHOT_INTERVAL, SNAPSHOT_JOIN_BLOCKS, SNAPSHOT_KEEP, SNAPSHOT_TRUSTED_PROPOSER, find, is_section}; }
    { use baton_runtime::config::template::{partial_template, template, yaml}; }
    { use baton_runtime::config::text::{bindable, hidden, name, path, quoted, tidy}; }
    { use baton_runtime::config::tx_signer::{poster_config}; }
    { use baton_runtime::config::value::{FromValue, Kind, Rule, Value, is_host_port, parse_duration, reachable, show_duration}; }
    { use baton_runtime::da_account::{AccountKey, Address, address, attach, create, decrypt, file, import, open, passphrase_file}; }
    { use baton_runtime::deadlines::{OPERATORS_FILE, Source, sources}; }
    { use baton_runtime::engines::{names}; }
    { use baton_runtime::import::{begins_at, check_guard, forced, guard, read_guard, record}; }
    { use baton_runtime::import::record::{Finished, Record, parse_hash, parse_hash_flag, said_hash}; }
    { use baton_runtime::init::{args, ethereum}; }
    { use baton_runtime::init::args::{FORCED_INCLUSION_EPOCH, InitArgs}; }
    { use baton_runtime::init::ethereum::{EthereumArgs}; }
    { use baton_runtime::keys::{Committed, Entry, GuardShown, Import, Keyring, KeysError, Plan, Shown, Source, address, committed, copy_keys, create, export, guard_from_committed, has_key, held, import, is_external, layout, node_key, open, parse_address, probe, read_passphrase, read_private_hex, record, ring, show, show_guard, system_random}; }
    { use baton_runtime::keys::layout::{ADDED, KEY_FILE, MAX_BYTES, PUBLIC_FILE, PublicRecord, SETTINGS_FILE, added, added_directory, copy_keys, has_file_of, has_key, holds, is_name, key_files, names, remove, with_keys_of, write, write_location}; }
    { use baton_runtime::keys::ring::{Entry, Keyring, probe, probe_for, service_error, sign_verified}; }
    { use baton_runtime::namespaces::{Role, check, check_stored, configured, signpost}; }
    { use baton_runtime::namespaces::signpost::{path, plan}; }
    { use baton_runtime::place::{NodeArgs, StoppedNode, absolute_paths, home, home_to_write, open_options, put_file, republished}; }
    { use baton_runtime::place::republished::{in_force}; }
    { use baton_runtime::profile::{ChainFile, FileDigest, History, MAX_FILE_BYTES, Profile, Reply, Request, Role, Standing, chain_file, fetch, judge, keys, provider}; }
    { use baton_runtime::profile::fetch::{Error, Fetched, Route, Session, Source}; }
    { use baton_runtime::profile::judge::{Difference, Needs, Shortage, differences, fixed_differences, shortage}; }
    { use baton_runtime::profile::keys::{Binding, KEYS, SharedKey, Values, effective, values}; }
    { use baton_runtime::profile::provider::{digest, name}; }
    { use baton_runtime::record::{CredentialsError, EtcdKey, EtcdTls, KubeconfigError, LeaseName, Location, LocationError, Settings}; }
    { use baton_runtime::run::{rehearsal, run, takeover}; }
    { use baton_runtime::run::rehearsal::{Rehearsed, of_home, of_restore}; }
    { use baton_runtime::run::takeover::{QUEUE_FILE, forced_position, take_over}; }
    { use baton_runtime::start::{NoProducer, Start, access_warning, assumed, check, check_first, check_produces, check_services, prepare}; }
    { use baton_runtime::start::assumed::{creates_store}; }
    { use baton_signers::{Aws, Error, Expiry, ExternalKey, Gcp, Grpc, Limits, Pkcs11, Provider, PublicKey, Settings, Vault, open, public_key, service}; }
    { use baton_signers::service::{Config, GuardedKey, Server, StartError, guard}; }
    { use baton_signers::service::guard::{Defect, Guard, GuardError, GuardLock, GuardPath, HeaderId, History}; }
    { use baton_storage::{Accepted, AppliedEvent, Backend, Backfill, BackfillError, Base, Batch, CHECKPOINT_MARK, ClusterError, Completion, Continuation, Direction, Evidence, FIRST_SHARED, Family, Filler, FollowError, FollowRecord, Head, HeadError, Identity, KeyRange, LaneNotes, LeftOut, LogIdRecord, LogStore, MAX_EVIDENCE, MAX_SHARED_BYTES, MAX_SIGNERS, MOST_EVIDENCE, MembersRecord, Namespaces, Notify, OpenError, OpenOptions, QueueStore, Reader, Record, RecoverError, Replicated, Rest, RestorePoint, Runtime, SharedChange, SharedTx, Snapshot, Snapshots, Staging, StateExport, StateMachine, Stats, Store, StoreError, Submitting, SurvivorState, TakeOverError, TypeConfig, View, VoteRecord, Writer, backend, follow, head, marked_cluster_id, memory, migrate, raft_types, rocks, runtime, snapshots, staging, state, verdict}; }
    { use baton_storage::backend::{Backend, Batch, Direction, Family, Go, Operation, ReadMeta, ReadView, StoreError, SyncContinuation, View, Visit}; }
    { use baton_storage::follow::{Evidence, FollowError, FollowRecord, LeftOut, MAX_EVIDENCE, MOST_EVIDENCE}; }
    { use baton_storage::head::{Head, HeadError}; }
    { use baton_storage::memory::{Disk, Effect, EffectOutcome, Hook, Keep, Memory, POWER_OFF, SyncWait, options}; }
    { use baton_storage::migrate::{FORMAT}; }
    { use baton_storage::raft_types::{Entry, LogId, Membership, Payload, SnapshotMeta, StoredMembership, TypeConfig, Vote, log_id}; }
    { use baton_storage::rocks::{Rocks, is_lock_error, retry_while_changing}; }
    { use baton_storage::runtime::{Chance, Runtime, SeedableRandom, keep_to_task_sets, seed_chance, seed_rng}; }
    { use baton_storage::snapshots::{Directory, Folder, Kept, MemoryFiles, SnapshotError, SnapshotFiles, Snapshots, StoredSnapshot, Written}; }
    { use baton_storage::staging::{OWNER, Replacement, Staging}; }
    { use baton_storage::state::{KeyRange, Record, StateExport, records_in}; }
    { use baton_storage::verdict::{Decision, WINDOW, agrees_with_above, agrees_with_itself, block, followed, followed_header, forced, in_window, included, signature, submitted}; }
    { use baton_tools::{backup, chain_tool, check, doctor, import, init, keys, metrics_reference, plan, recover, signer_service, store_tool, tls_tool}; }
    { use baton_tools::backup::{BackupArgs, BackupCommand, CreateArgs, RestoreArgs, download, drill, run}; }
    { use baton_tools::backup::drill::{DrillArgs, run}; }
    { use baton_tools::chain_tool::{ChainArgs, ChainCommand, SetArgs, proposer, run}; }
    { use baton_tools::chain_tool::proposer::{AdminKey, Precompile, print_call, prove}; }
    { use baton_tools::check::{check, report_record}; }
    { use baton_tools::doctor::{DoctorArgs, run}; }
    { use baton_tools::import::{ImportArgs, begins_at, bring_record, facts, finish, judge, proposers, record, refuse_init, run}; }
    { use baton_tools::import::facts::{Gap, Old, Shown, cursor, hidden, in_use, newest, old_sequencer, seen_on_da, shown_in}; }
    { use baton_tools::import::finish::{}; }
    { use baton_tools::import::judge::{Facts, Note, Refusal, Seen, Waived, judge}; }
    { use baton_tools::import::proposers::{Proposers, after_tip, held}; }
    { use baton_tools::import::record::{Finished, Record, parse_hash, parse_hash_flag, said_hash}; }
    { use baton_tools::init::{InitArgs, args, ethereum, run}; }
    { use baton_tools::init::args::{FORCED_INCLUSION_EPOCH, InitArgs}; }
    { use baton_tools::init::ethereum::{EthereumArgs}; }
    { use baton_tools::keys::{AddArgs, Committed, Entry, GuardShown, Import, Keyring, KeysError, Plan, Shown, Source, add, address, committed, copy_keys, create, export, guard_from_committed, has_key, held, import, is_external, layout, list, node_key, open, parse_address, probe, read_passphrase, read_private_hex, record, retire, ring, show, show_guard, system_random}; }
    { use baton_tools::keys::layout::{ADDED, KEY_FILE, MAX_BYTES, PUBLIC_FILE, PublicRecord, SETTINGS_FILE, added, added_directory, copy_keys, has_file_of, has_key, holds, is_name, key_files, names, remove, with_keys_of, write, write_location}; }
    { use baton_tools::keys::ring::{Entry, Keyring, probe, probe_for, service_error, sign_verified}; }
    { use baton_tools::metrics_reference::{page}; }
    { use baton_tools::plan::{PlanArgs, operations, run}; }
    { use baton_tools::plan::operations::{Operation, run}; }
    { use baton_tools::recover::{RecoverArgs, run}; }
    { use baton_tools::signer_service::{args, prepare, run, serve}; }
    { use baton_tools::signer_service::args::{InitArgs, ServeArgs, SignerArgs, SignerCommand}; }
    { use baton_tools::store_tool::{GenerateArgs, TipView, View, inspect, run_generate}; }
    { use baton_tools::tls_tool::{Pair, TlsCommand, TlsToolError, Validity, make_authority, make_client, make_node, run}; }
    { use baton_transport::{cluster, control, inquiry, p2p, validity}; }
    { use baton_transport::cluster::{Audit, ClassLimits, Cluster, Config, FileBootStore, FileLives, Identity, Limits, ListenError, MemoryBootStore, MemoryLives, Metrics, Net, Parts, Refused, Security, Tcp, boots, certificates, frame, hello, inquiry, issuing, limits, lives, metrics, net, refusals, security, tls}; }
    { use baton_transport::cluster::boots::{Boot, BootRecords, BootStore, FileBootStore, FileLives, Life, Lives, MemoryBootStore, MemoryLives, Seen, judge}; }
    { use baton_transport::cluster::certificates::{CertificateInfo, Said, read_certificate, read_certificates}; }
    { use baton_transport::cluster::frame::{Frame, FrameError, Frames}; }
    { use baton_transport::cluster::hello::{Cause, Expected, Hello, PROTOCOL, Refusal}; }
    { use baton_transport::cluster::inquiry::{Inquirer, Session}; }
    { use baton_transport::cluster::issuing::{Pair, Validity, make_authority, make_client, make_node}; }
    { use baton_transport::cluster::limits::{ClassLimits, Limits}; }
    { use baton_transport::cluster::lives::{Boot, BootRecords, BootStore, FileBootStore, FileLives, Life, Lives, MemoryBootStore, MemoryLives, Seen, judge}; }
    { use baton_transport::cluster::metrics::{By, CallLabels, ClassLabel, Metrics, RefusedLabels, ReloadLabels, WayLabels}; }
    { use baton_transport::cluster::net::{Listen, Net, Tcp}; }
    { use baton_transport::cluster::refusals::{Audit, Refused}; }
    { use baton_transport::cluster::security::{Security, SecurityError, TlsSettings}; }
    { use baton_transport::cluster::tls::{Files, TlsError, check}; }
    { use baton_transport::control::{ServerTls, client_config, describe, handshake_failure}; }
    { use baton_transport::inquiry::{InquiryError, MAX_REPLY_BYTES, MAX_REQUEST_BYTES, Responder}; }
    { use baton_transport::p2p::{Config, DEAD_CONNECTION_TIMEOUT, Error, Metrics, P2p, inquiry, node_key, open, open_with_responder, peer_id, peer_of}; }
    { use baton_transport::p2p::inquiry::{Session}; }
    { use baton_transport::p2p::node_key::{decode, encode}; }
    { use baton_transport::validity::{Period, of_chain, of_file, of_presented}; }
    { use baton_web::{admin, control, da_limit, deadlines, explorer, kv_http, metrics, pool, reports, rpc, service, spending, status}; }
    { use baton_web::admin::{Admin, BindError, Config, Links, Metrics, access, answer, call, checkpoint, client, history, key_proof, keys, protocol, queue, roster, routing, show, socket, status, tickets}; }
    { use baton_web::admin::access::{authorise, required_role}; }
    { use baton_web::admin::answer::{AdminService, Desk, Links, Patience, Peer, Timeouts}; }
    { use baton_web::admin::call::{Call}; }
    { use baton_web::admin::checkpoint::{Checkpoints}; }
    { use baton_web::admin::client::{Error, ask, ask_line, ask_with, reply_timeout}; }
    { use baton_web::admin::history::{Histories, describe, last_copy, notes}; }
    { use baton_web::admin::key_proof::{PATH, Reply, Request, SIGN_WITHIN}; }
    { use baton_web::admin::keys::{Holder, KeyStatus, Keys, KeysStatus, NotReady, SignedBlock, Signing, Unable}; }
    { use baton_web::admin::protocol::{Answer, Change, Command, Head, Kind, LONGEST, MAX_LINE_BYTES, Prepared, Refusal, Request, Response, VERSION}; }
    { use baton_web::admin::queue::{Hex, MAX_DROP_TXS, MAX_PAGE_TXS, MAX_TXS_LINE_BYTES, Outcome, PAGE_BYTES, Page, Position, Queue, export}; }
    { use baton_web::admin::roster::{PATH, Reply, Request}; }
    { use baton_web::admin::routing::{Control}; }
    { use baton_web::admin::show::{HEADINGS, page}; }
    { use baton_web::admin::socket::{Admin, BindError, Config, Metrics}; }
    { use baton_web::admin::status::{Behind, Da, Difference, Leader, Line, Status, behind, da_trouble, differences, leader, lost_quorum, status}; }
    { use baton_web::admin::tickets::{TICKET_LIFETIME}; }
    { use baton_web::control::{Config, DENIAL_CAUSE, EXECUTE_PATH, Metrics, REFUSAL_HEADER, access_file, download, limits, rate_limit, router, router_with_backups}; }
    { use baton_web::control::access_file::{AccessFileError, AccessList, Denial}; }
    { use baton_web::control::download::{Listing, PART_BYTES, PATH, Request, Source}; }
    { use baton_web::control::rate_limit::{RateLimiter}; }
    { use baton_web::da_limit::{Meter}; }
    { use baton_web::deadlines::{Deadline, Deadlines, Kind, Metrics, UNUSABLE_FILES}; }
    { use baton_web::explorer::{Cell, Explorer, Located, Part, Queue, Sheet, Source, State, TXS, Table, Wallet, kv, path, reading, router, short, shown}; }
    { use baton_web::explorer::kv::{Keys}; }
    { use baton_web::kv_http::{Admit, Config, Gather, KvHttp, Metrics, PostBatcher, Queue, pool}; }
    { use baton_web::kv_http::pool::{PoolIntake}; }
    { use baton_web::metrics::{Builder, CONTENT_TYPE, Metrics}; }
    { use baton_web::pool::{PoolGauges, PoolStatus}; }
    { use baton_web::reports::{Reports}; }
    { use baton_web::rpc::{About, BindError, Chain, Condition, Limits, Metrics, NO_QUORUM, Parts, ProfileSource, Report, Server, handshake, is_eligible, serve}; }
    { use baton_web::rpc::handshake::{Authenticated, Handshake, Stream}; }
    { use baton_web::rpc::serve::{BindError, Limits, Listener, Metrics, raise_open_files}; }
    { use baton_web::service::{Manager}; }
    { use baton_web::spending::{Metrics, Spending, SpendingFeed}; }
    { use baton_web::status::{Board, Config, Links, following}; }
    { use baton_web::status::following::{Board, Config}; }
    { use baton_wiring::{catch_up, disk, following, journal, mempool, options, wiring, witness}; }
    { use baton_wiring::catch_up::{CatchUp, Links, plan}; }
    { use baton_wiring::catch_up::plan::{Decision, Guarded, Heads, Look, Observation, Plan, Seen, Wait}; }
    { use baton_wiring::disk::{Config, DiskWatch, FreeSpaceHook, GrowthMetrics, Metrics, Relief, Room, free_bytes, room}; }
    { use baton_wiring::following::{Following, FullNode, Metrics, NoIntake, OnOmission, Parts, PeerPorts, ReadArchive, Settings}; }
    { use baton_wiring::journal::{start}; }
    { use baton_wiring::mempool::{actor}; }
    { use baton_wiring::options::{FORCED_OVERHEAD, Identity, Options, largest_forced}; }
    { use baton_wiring::wiring::{Between, ClusterPorts, DaPorts, EnginePorts, ExtraPorts, Extras, Handles, Hears, Links, Make, Metrics, Node, OnStart, P2pPorts, Parts, PeerPorts, Pool, PoolLinks, RaftPorts, SequencerEvents, SequencerPorts, Settings, SignerPorts, StatePorts, SupervisorPorts, SyncerPorts, Threads, Wiring, checking_producer, finishing_producer, producer}; }
    { use baton_wiring::witness::{Absent}; }
    { use signer_fixtures::{AwsKms, Env, Fake, Fault, GcpKms, SoftHsm, Vault, run_vendor_clients, skip, write_secret}; }
    { use sim::{Ack, Adjust, AdjustNode, Bucket, BucketContents, CALLS, ChainApp, Cluster, ClusterPlan, Cut, DaCall, DaCluster, DaState, FakeDa, FakeEngine, FakeVoteStore, FollowPlan, FollowingNode, GRANT, HEARTBEAT, KeyFault, KeyPlan, KeyService, Keys, Ledger, MAX_CLOCK_DRIFT, Machine, MakeEngine, Mishap, Neighbours, Net, Node, Oracle, P2pNet, PeerScript, Peering, Plan, Power, Probe, RECORD_ADDRESS, Rate, Readers, Reading, RecordFault, Rotation, RuleFiles, Script, SeenLives, Sender, SimApp, SimClock, SimKey, SimPools, Sources, Stage, Touched, Way, Weather, address, campaign, check_chain, check_chains, check_follows, cluster_run, evm, history, is_alone, kind, listed, listed_seeds, log_position, member, mutants, name, prelude, probe, process, recommended_options, root_of, seeds, shrink, sign_ahead, sim_run, skip, story, themes, threads, tx}; }
    { use sim::campaign::{CHUNK, Campaign, CampaignError, Failure, Tally, Themes, processor_ms}; }
    { use sim::evm::{EvmChain, history, pass}; }
    { use sim::history::{Among, Broken, Coverage, DaFault, Deed, DiskFault, EngineFault, Event, EventKind, Form, FullDeed, FullNode, History, Left, Lie, Limits, NoForm, Outcome, Port, RecordDeed, Shape, Situation, Sources, Storm, Strike, Trigger, Tuning, What, Who, archive, da}; }
    { use sim::history::archive::{run}; }
    { use sim::history::da::{DaHistory, SITUATIONS}; }
    { use sim::kind::{Chains, HISTORIES, Kind}; }
    { use sim::mutants::{FOUND, Hunt, LIMIT, difference, found_before, found_by_short, hunt, hunt_all, table, unnoticed}; }
    { use sim::prelude::{Actor, Applied, AwaitError, AwaitTx, AwaitTxs, Batch, Between, Bytes, CheckGuard, Cluster, ClusterPlan, Context, DaError, DaHead, DaHeight, DaPorts, DiskHealthChanged, DropTxs, Duration, EngineError, EnginePorts, EnginePosition, ExecuteBlock, Executed, FetchByHash, FetchData, FetchError, FetchHead, FetchHeaders, FilterStatus, FilterTxs, FindTxs, ForwardError, ForwardedTxs, Found, GetBlobs, GetDaHead, GetNetInfo, GetNextProposer, GetPosition, GetQueueView, GetRaftView, GetSignerView, Handler, Height, Idle, InitChain, LeadershipChanged, Machine, NetView, NextBatch, Node, NoteSigned, P2pPorts, PendingTxs, Plan, PostTxs, Power, ProposeBlock, ProposeError, PublishBlock, PublishTail, QueueView, RaftPorts, RaftView, Recipient, Record, ReportPeer, Rollback, SequencerEvents, SequencerPorts, SetFinal, Settle, SignAgain, SignData, SignEnvelope, SignError, SignHeader, SignerPorts, SignerView, StateRoot, SubmitBlobs, SubmitError, SubmitTxs, SupervisorPorts, SyncerPorts, TermApplied, Wiring, cluster_run, finishing_producer, probe, producer, sim_run, tx}; }
    { use sim::process::{Apart, Browser, CALM, CALM_FLAGS, COARSE, Child, Counter, DaNetwork, Devnet, Eth, EthCluster, EthError, EthSocket, EvNode, EvReth, FEES, Follower, Footprint, Found, Geth, Haproxy, Link, Load, Members, Namespaces, PATIENCE, RecordStore, Scrape, Site, Stalls, StoreKind, TIMES, Weather, Wish, baton, check_guard, fail_points, free_ports, hashes, is_logged, last_line, peer_address, pid, quantity, scrape_ethereum_node, verify, verify_all}; }
    { use sim::shrink::{least, shrink, shrink_as}; }
    { use sim::story::{HISTORIES, deeds, failure, failure_as, file_name, in_words, listed_as, regression_line, regression_line_as, replay_command, story, timeline, write, write_as}; }
    { use sim::themes::{Injected, Report, Theme, Themed, flood, lasting, sick}; }
    { use sim::themes::flood::{DEPLOYER, FLOOD, Flood, HIGH_RATE, SINGLE, Seen, Shape, WALLET}; }
    { use sim::themes::lasting::{settings}; }
    { use sim::themes::lasting::settings::{Change, EXCLUDED, File, VARIED}; }
    { use sim::themes::sick::{Ailment, Ward}; }
    { use sim::threads::{broken_order}; }
    { use baton::admin::BindError as T; fn f(it: &T) { match *it { T {path: _, source: _} => () } } }
    { use baton::admin::Config as T; fn f(it: &T) { match *it { T {path: _, users: _, connections: _, line_within: _} => () } } }
    { use baton::admin::Links as T; fn f(it: &T) { match *it { T {node_status: _, changed: _, hand_off: _, pause: _, resume: _, prepare_stop: _, settings: _, history: _, timing: _, adopt: _, plan: _, stop: _, change: _, repost: _, snapshot: _, queue: _, checkpoints: _, keys: _, journal: _, control: _} => () } } }
    { use baton::admin::Metrics as T; fn f(it: &T) { match *it { T {done: _, refused: _, forced: _, turned_away: _} => () } } }
    { use baton::admin::answer::AdminService as T; fn f(it: &T) { match *it { T {node: _, links: _, patience: _, pool: _, spending: _} => () } } }
    { use baton::admin::answer::Peer as T; fn f(it: &T) { match *it { T {uid: _, pid: _} => () } } }
    { use baton::admin::answer::Timeouts as T; fn f(it: &T) { match *it { T {look: _, change: _} => () } } }
    { use baton::admin::call::Call as T; fn f(it: &T) { match *it { T {command: _, options: _, principal: _, via: _} => () } } }
    { use baton::admin::checkpoint::Checkpoints as T; fn f(it: &T) { match *it { T {store: _, path: _, settings: _} => () } } }
    { use baton::admin::client::Error as T; fn f(it: &T) { match *it { T::NotRunning {home: _, path: _, source: _} | T::Forbidden {path: _} | T::Broken {0: _} | T::TimedOut {0: _} | T::OtherVersion {0: _} => () } } }
    { use baton::admin::keys::Holder as T; fn f(it: &T) { match *it { T {name: _, is_voter: _, is_keyless: _, error: _, keys: _} => () } } }
    { use baton::admin::keys::KeyStatus as T; fn f(it: &T) { match *it { T {address: _, needed: _, trouble: _} => () } } }
    { use baton::admin::keys::Keys as T; fn f(it: &T) { match *it { T {survey: _, reader: _} => () } } }
    { use baton::admin::keys::KeysStatus as T; fn f(it: &T) { match *it { T {signing: _, is_stable: _, members: _} => () } } }
    { use baton::admin::keys::NotReady as T; fn f(it: &T) { match *it { T::Unstable {} | T::Minority {able: _, required: _, voters: _, unable: _} => () } } }
    { use baton::admin::keys::SignedBlock as T; fn f(it: &T) { match *it { T {height: _, proposer: _, app_hash: _} => () } } }
    { use baton::admin::keys::Signing as T; fn f(it: &T) { match *it { T {height: _, proposer: _, signed: _} => () } } }
    { use baton::admin::keys::Unable as T; fn f(it: &T) { match *it { T {name: _, reason: _} => () } } }
    { use baton::admin::protocol::Answer as T; fn f(it: &T) { match *it { T::Status {0: _} | T::Settings {0: _} | T::History {0: _} | T::Keys {0: _} | T::Timing {0: _} | T::CanStop {} | T::LogLevel {now: _} | T::HandedOff {to: _, term: _} | T::HandOffPrepared {0: _} | T::Paused {} | T::Resumed {} | T::Stopping {} | T::Reposting {from: _, to: _} | T::WouldChange {0: _} | T::SnapshotBegun {height: _} | T::Checkpoint {settings: _} | T::Queue {0: _} | T::Outcomes {0: _} | T::Changed {version: _} | T::SettingsAdopted {revision: _} | T::Refused {0: _} => () } } }
    { use baton::admin::protocol::Change as T; fn f(it: &T) { match *it { T::Add {name: _, address: _} | T::Promote {names: _} | T::Demote {name: _} | T::Remove {name: _} | T::Replace {old: _, new: _} => () } } }
    { use baton::admin::protocol::Command as T; fn f(it: &T) { match *it { T::Status {} | T::Settings {} | T::History {} | T::Keys {} | T::Timing {millis: _} | T::CanStop {} | T::LogLevel {to: _} | T::HandOff {to: _} | T::PrepareHandOff {to: _} | T::CompleteHandOff {ticket: _} | T::Start {on: _} | T::Pause {reason: _} | T::Resume {} | T::Stop {force: _} | T::Repost {from: _, to: _} | T::TakeSnapshot {} | T::Checkpoint {} | T::QueueList {from: _, limit: _} | T::QueueImport {txs: _, since: _} | T::QueueDrop {ids: _, reason: _} | T::Change {change: _, version: _, force: _, dry_run: _} | T::AdoptSettings {name: _, force: _} => () } } }
    { use baton::admin::protocol::Head as T; fn f(it: &T) { match *it { T {height: _, hash: _, time: _} => () } } }
    { use baton::admin::protocol::Kind as T; fn f(it: &T) { match *it { T::BadRequest {} | T::Forbidden {} | T::Busy {} | T::NotLeader {} | T::Version {} | T::InProgress {} | T::Refused {} | T::Aborted {} | T::Unconfirmed {} | T::Unavailable {} | T::Term {} | T::RateLimited {} | T::Unrecorded {} => () } } }
    { use baton::admin::protocol::Prepared as T; fn f(it: &T) { match *it { T {ticket: _, to: _, leader: _, term: _, head: _} => () } } }
    { use baton::admin::protocol::Refusal as T; fn f(it: &T) { match *it { T {kind: _, message: _, leader: _} => () } } }
    { use baton::admin::protocol::Request as T; fn f(it: &T) { match *it { T {v: _, command: _, options: _} => () } } }
    { use baton::admin::protocol::Response as T; fn f(it: &T) { match *it { T {v: _, answer: _} => () } } }
    { use baton::admin::queue::Hex as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton::admin::queue::Outcome as T; fn f(it: &T) { match *it { T::Queued {} | T::Committed {height: _} | T::Refused {reason: _} | T::Unavailable {reason: _} | T::Dropped {} | T::Unknown {} => () } } }
    { use baton::admin::queue::Page as T; fn f(it: &T) { match *it { T {chain_id: _, engine: _, since: _, txs: _, next: _} => () } } }
    { use baton::admin::queue::Position as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton::admin::queue::Queue as T; fn f(it: &T) { match *it { T {store: _, engine: _, admit: _, post_each: _, drop_txs: _, find: _} => () } } }
    { use baton::admin::status::Behind as T; fn f(it: &T) { match *it { T::Waits {0: _} | T::NoLeader {} | T::NoMember {} | T::LeaderSilent {0: _} | T::Blocks {0: _} | T::Execution {executed: _, height: _} | T::Ineligible {0: _} => () } } }
    { use baton::admin::status::Da as T; fn f(it: &T) { match *it { T {included: _, waiting: _, trouble: _} => () } } }
    { use baton::admin::status::Difference as T; fn f(it: &T) { match *it { T {key: _, values: _} => () } } }
    { use baton::admin::status::Leader as T; fn f(it: &T) { match *it { T {id: _, name: _, address: _, rpc: _, intake: _, term: _} => () } } }
    { use baton::admin::status::Line as T; fn f(it: &T) { match *it { T {id: _, name: _, address: _, role: _, voter: _, witness: _, producing: _, eligible: _, reasons: _, notes: _, height: _, executed: _, lag: _, first_body: _, last_log: _, matched: _, command_version: _, boot: _, config: _, told_ms_ago: _, rpc: _} => () } } }
    { use baton::admin::status::Status as T; fn f(it: &T) { match *it { T {node: _, member_id: _, role: _, term: _, cluster: _, version: _, joint: _, leader: _, command_version: _, reads: _, acknowledge: _, waits_for: _, pause: _, paused: _, maintenance: _, spare_voters: _, record_trouble: _, record_asked: _, reasons: _, da: _, archive: _, history: _, histories: _, members: _, differences: _, pool: _, spending: _, signing: _, failing_keys: _} => () } } }
    { use baton::app::Fault as T; fn f(it: &T) { match *it { T {valid_up_to: _, reason: _} => () } } }
    { use baton::app::Intake as T; fn f(it: &T) { match *it { T {post: _, await_tx: _, which_wait: _, status: _, probes: _, app_calls: _, reads: _, reader: _} => () } } }
    { use baton::app::Opened as T; fn f(it: &T) { match *it { T {engine: _, routes: _, server: _, agreement: _, rules: _, admit: _, explorer: _, rising_seconds: _, shares_builds: _, has_pool: _, pool: _, pool_gauges: _, fees: _, register: _} => () } } }
    { use baton::app::Site as T; fn f(it: &T) { match *it { T {files: _, settings: _, genesis: _, store: _, queued: _} => () } } }
    { use baton::app::Stage as T; fn f(it: &T) { match *it { T::Applied {} | T::Executed {} => () } } }
    { use baton::app::StoppedEngine as T; fn f(it: &T) { match *it { T {engine: _, fault: _, rules: _} => () } } }
    { use baton::app::describe::Ethereum as T; fn f(it: &T) { match *it { T {hash: _, sender: _, nonce: _} => () } } }
    { use baton::app::engine_api::EngineApi as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton::app::evm::EvmApp as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton::app::grpc::GrpcEngine as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton::app::grpc::connection::Address as T; fn f(it: &T) { match *it { T::Tcp {host: _, port: _} | T::Unix {0: _} => () } } }
    { use baton::app::grpc::connection::CallError as T; fn f(it: &T) { match *it { T::NoConnection {address: _, reason: _} | T::Late {address: _, method: _, within: _} | T::Lost {address: _, method: _, reason: _} | T::Refused {address: _, method: _, code: _, reason: _} => () } } }
    { use baton::app::grpc::execution::Config as T; fn f(it: &T) { match *it { T {address: _, within: _, block_bytes: _, genesis: _} => () } } }
    { use baton::backup::BackupArgs as T; fn f(it: &T) { match *it { T {command: _} => () } } }
    { use baton::backup::BackupCommand as T; fn f(it: &T) { match *it { T::Create {0: _} | T::Verify {backup: _} | T::Restore {0: _} => () } } }
    { use baton::backup::CreateArgs as T; fn f(it: &T) { match *it { T {backup: _, with_key: _, node: _} => () } } }
    { use baton::backup::RestoreArgs as T; fn f(it: &T) { match *it { T {backup: _, signer_from: _, others_are_gone: _, node: _} => () } } }
    { use baton::body::Unread as T; fn f(it: &T) { match *it { T::Broken {} | T::TooLarge {0: _} | T::TooSlow {0: _} | T::NoRoom {0: _} => () } } }
    { use baton::catch_up::CatchUp as T; fn f(it: &T<()>) { match *it { T {plan: _, links: _, reader: _, guard: _, world: _} => () } } }
    { use baton::catch_up::Links as T; fn f(it: &T) { match *it { T {observer: _, sync: _, heads: _, waits: _} => () } } }
    { use baton::catch_up::plan::Decision as T; fn f(it: &T) { match *it { T::Ready {} | T::Waits {0: _} => () } } }
    { use baton::catch_up::plan::Guarded as T; fn f(it: &T) { match *it { T {height: _, hash: _, here: _} => () } } }
    { use baton::catch_up::plan::Heads as T; fn f(it: &T) { match *it { T {answered: _, highest: _, differs: _} => () } } }
    { use baton::catch_up::plan::Observation as T; fn f(it: &T) { match *it { T {tip: _, signed: _, executed: _, highest: _, troubles: _, da: _, peers: _, guarded: _} => () } } }
    { use baton::catch_up::plan::Wait as T; fn f(it: &T) { match *it { T::Trouble {0: _} | T::NoDa {0: _} | T::ReadingDa {read: _, head: _} | T::NoPeers {0: _} | T::NoHeader {} | T::PeerDiffers {0: _} | T::PeerAhead {highest: _, tip: _} | T::NoBlock {} | T::Behind {highest: _, tip: _} | T::NotExecuted {0: _} | T::Unsigned {0: _} | T::MissingKey {0: _} | T::Guard {0: _} | T::SignedBlockMissing {0: _} | T::GuardDiffers {height: _, guarded: _, here: _} | T::NotIdle {idle: _, quiet: _} | T::DaStandsStill {head: _, missing: _} => () } } }
    { use baton::chain_tool::ChainArgs as T; fn f(it: &T) { match *it { T {command: _, rpc_url: _, home: _} => () } } }
    { use baton::chain_tool::ChainCommand as T; fn f(it: &T) { match *it { T::Show {json: _} | T::Set {0: _} => () } } }
    { use baton::chain_tool::SetArgs as T; fn f(it: &T) { match *it { T {gas_limit: _, min_base_fee: _, gas_per_byte: _, fee_recipient: _, propose_admin: _, accept_admin: _, key_file: _, calldata: _, timeout: _} => () } } }
    { use baton::chain_tool::proposer::Precompile as T; fn f(it: &T) { match *it { T {height: _, admin: _, next_proposer: _, pending_proposer: _, ..} => () } } }
    { use baton::cli::args::CleanArgs as T; fn f(it: &T) { match *it { T {yes: _, node: _} => () } } }
    { use baton::cli::args::Cli as T; fn f(it: &T) { match *it { T {home: _, command: _} => () } } }
    { use baton::cli::args::Command as T; fn f(it: &T) { match *it { T::Init {0: _} | T::Import {0: _} | T::Recover {0: _} | T::Start {0: _} | T::Doctor {0: _} | T::Handoff {0: _} | T::Stop {0: _} | T::Pause {0: _} | T::Resume {0: _} | T::LogLevel {0: _} | T::NetInfo {0: _} | T::Profile {0: _} | T::Force {0: _} | T::Chain {0: _} | T::Cluster {0: _} | T::Da {0: _} | T::Devnet {0: _} | T::Load {0: _} | T::Version {} | T::Keys {0: _} | T::Signer {0: _} | T::Config {0: _} | T::Store {0: _} | T::Snapshot {0: _} | T::Backup {0: _} | T::Queue {0: _} | T::Tls {0: _} | T::Rollback {0: _} | T::UnsafeClean {0: _} | T::Completions {shell: _} => () } } }
    { use baton::cli::args::ConfigArgs as T; fn f(it: &T) { match *it { T {command: _} => () } } }
    { use baton::cli::args::ConfigCommand as T; fn f(it: &T) { match *it { T::Show {0: _} | T::Check {0: _} | T::Reference {} | T::Metrics {} => () } } }
    { use baton::cli::args::DaArgs as T; fn f(it: &T) { match *it { T {command: _, listen: _, home: _, block_time: _, max_blob_size: _, latency: _, error_rate: _, seed: _, balance: _} => () } } }
    { use baton::cli::args::KeysArgs as T; fn f(it: &T) { match *it { T {command: _} => () } } }
    { use baton::cli::args::KeysCommand as T; fn f(it: &T) { match *it { T::Show {0: _} | T::List {json: _, node: _} | T::Add {key: _, node: _} | T::Rotation {0: _} | T::Retire {address: _, node: _} | T::Export {0: _} | T::Import {file: _, force: _, node: _} | T::Guard {0: _} | T::GuardFromCommitted {yes: _, node: _} => () } } }
    { use baton::cli::args::NodeArgs as T; fn f(it: &T) { match *it { T {home: _, flags: _} => () } } }
    { use baton::cli::args::RollbackArgs as T; fn f(it: &T) { match *it { T {height: _, node: _} => () } } }
    { use baton::cli::args::StoreArgs as T; fn f(it: &T) { match *it { T {command: _} => () } } }
    { use baton::cli::args::StoreCommand as T; fn f(it: &T) { match *it { T::Inspect {0: _} | T::Generate {0: _} => () } } }
    { use baton::cli::args::TlsArgs as T; fn f(it: &T) { match *it { T {command: _} => () } } }
    { use baton::cli::cluster::ChangeOptions as T; fn f(it: &T) { match *it { T {version: _, force: _, dry_run: _, node: _} => () } } }
    { use baton::cli::cluster::ClusterArgs as T; fn f(it: &T) { match *it { T {command: _} => () } } }
    { use baton::cli::cluster::ClusterCommand as T; fn f(it: &T) { match *it { T::Status {json: _, node: _} | T::Plan {0: _} | T::Wait {0: _} | T::Timing {0: _} | T::Add {member: _, how: _} | T::Promote {names: _, how: _} | T::Demote {name: _, how: _} | T::Remove {name: _, how: _} | T::Replace {old: _, new: _, how: _} | T::AdoptSettings {name: _, force: _, node: _} => () } } }
    { use baton::cli::cluster::HandOffArgs as T; fn f(it: &T) { match *it { T {to: _, dry_run: _, ticket: _, node: _} => () } } }
    { use baton::cli::cluster::LogLevelArgs as T; fn f(it: &T) { match *it { T {to: _, node: _} => () } } }
    { use baton::cli::cluster::PauseArgs as T; fn f(it: &T) { match *it { T {node: _} => () } } }
    { use baton::cli::cluster::StopArgs as T; fn f(it: &T) { match *it { T {force: _, node: _} => () } } }
    { use baton::cli::da::DaCommand as T; fn f(it: &T) { match *it { T::Repost {blocks: _, node: _} | T::Move {yes: _, node: _} => () } } }
    { use baton::cli::force::ForceArgs as T; fn f(it: &T) { match *it { T {txs: _, file: _, node: _} => () } } }
    { use baton::cli::net_info::NetInfoArgs as T; fn f(it: &T) { match *it { T {output: _, node: _, remote: _} => () } } }
    { use baton::cli::net_info::Output as T; fn f(it: &T) { match *it { T::Text {} | T::Json {} => () } } }
    { use baton::cli::place::StoppedNode as T; fn f(it: &T) { match *it { T {files: _, settings: _} => () } } }
    { use baton::cli::queue::DropArgs as T; fn f(it: &T) { match *it { T {hashes: _, sender: _, json: _, node: _} => () } } }
    { use baton::cli::queue::ExportArgs as T; fn f(it: &T) { match *it { T {file: _, json: _, node: _, remote: _} => () } } }
    { use baton::cli::queue::ImportArgs as T; fn f(it: &T) { match *it { T {file: _, ignore_age: _, json: _, node: _} => () } } }
    { use baton::cli::queue::ListArgs as T; fn f(it: &T) { match *it { T {limit: _, from: _, sender: _, json: _, node: _, remote: _} => () } } }
    { use baton::cli::queue::QueueArgs as T; fn f(it: &T) { match *it { T {command: _} => () } } }
    { use baton::cli::queue::QueueCommand as T; fn f(it: &T) { match *it { T::List {0: _} | T::Export {0: _} | T::Import {0: _} | T::Drop {0: _} => () } } }
    { use baton::cli::rotation::MemberArgs as T; fn f(it: &T) { match *it { T {home: _, remote: _} => () } } }
    { use baton::cli::rotation::RotateArgs as T; fn f(it: &T) { match *it { T {address: _, key_file: _, calldata: _, check: _, rpc_url: _, timeout: _, member: _} => () } } }
    { use baton::cli::rotation::RotationCommand as T; fn f(it: &T) { match *it { T::Status {json: _, member: _} | T::Rotate {0: _} => () } } }
    { use baton::cli::snapshot::SnapshotArgs as T; fn f(it: &T) { match *it { T {command: _} => () } } }
    { use baton::cli::snapshot::SnapshotCommand as T; fn f(it: &T) { match *it { T::Create {no_wait: _, node: _, remote: _} | T::List {0: _} | T::Restore {from: _, node: _} => () } } }
    { use baton::cli::timing::TimingArgs as T; fn f(it: &T) { match *it { T {duration: _, json: _, env: _, node: _} => () } } }
    { use baton::cli::wait::WaitArgs as T; fn f(it: &T) { match *it { T {caught_up: _, history: _, can_stop: _, timeout: _, node: _} => () } } }
    { use baton::cluster::ClassLimits as T; fn f(it: &T) { match *it { T {bytes: _, in_flight: _, waiting: _, silence: _} => () } } }
    { use baton::cluster::Config as T; fn f(it: &T) { match *it { T {identity: _, listen: _, security: _, limits: _} => () } } }
    { use baton::cluster::Identity as T; fn f(it: &T) { match *it { T {chain_id: _, genesis: _, cluster: _, name: _, storage: _, boot: _} => () } } }
    { use baton::cluster::Limits as T; fn f(it: &T) { match *it { T {urgent: _, append: _, bulk: _, connect: _, handshake: _, connections: _, per_address: _, handshakes: _, handshakes_per_address: _, idle: _, stall: _, forget: _} => () } } }
    { use baton::cluster::ListenError as T; fn f(it: &T) { match *it { T::Tls {0: _} | T::Lives {0: _} | T::Plaintext {0: _} | T::Taken {address: _} | T::Refused {address: _, source: _} => () } } }
    { use baton::cluster::Metrics as T; fn f(it: &T) { match *it { T {connections: _, calls: _, served: _, bytes: _, in_flight: _, waiting: _, failed_dials: _, refused_handshakes: _, reloads: _, unsaved_lives: _, round_trip: _, certificate_expiry: _} => () } } }
    { use baton::cluster::Parts as T; fn f(it: &T) { match *it { T {world: _, lives: _, names: _, audit: _, metrics: _} => () } } }
    { use baton::cluster::Refused as T; fn f(it: &T) { match *it { T {by: _, cause: _, reason: _, address: _, name: _, storage: _, repeated: _} => () } } }
    { use baton::cluster::Security as T; fn f(it: &T) { match *it { T::Tls {0: _} | T::InsecureLoopback {} => () } } }
    { use baton::cluster::boots::Boot as T; fn f(it: &T) { match *it { T {boot: _, run: _} => () } } }
    { use baton::cluster::certificates::CertificateInfo as T; fn f(it: &T) { match *it { T {names: _, ends: _} => () } } }
    { use baton::cluster::frame::Frame as T; fn f(it: &T) { match *it { T::Hello {version: _, body: _} | T::Refused {0: _} | T::Welcome {} | T::Call {id: _, within: _, body: _} | T::Answer {id: _, body: _} | T::Denied {id: _, reason: _} | T::Ping {} | T::Pong {} | T::Belongs {0: _} => () } } }
    { use baton::cluster::frame::FrameError as T; fn f(it: &T) { match *it { T::TooLarge {bytes: _, limit: _} | T::Malformed {} | T::Io {0: _} => () } } }
    { use baton::cluster::hello::Cause as T; fn f(it: &T) { match *it { T::Version {} | T::Chain {} | T::Cluster {} | T::Name {} | T::Certificate {} | T::Storage {} | T::Itself {} | T::Clone {} | T::OlderBoot {} | T::TooMany {} | T::Plaintext {} | T::TooLarge {} | T::Malformed {} | T::Slow {} | T::Closed {} | T::Full {} | T::Other {} => () } } }
    { use baton::cluster::hello::Expected as T; fn f(it: &T) { match *it { T {own: _, certified: _, name: _, storage: _} => () } } }
    { use baton::cluster::hello::Hello as T; fn f(it: &T) { match *it { T {chain_id: _, genesis: _, cluster: _, name: _, storage: _, boot: _, run: _, class: _} => () } } }
    { use baton::cluster::hello::Refusal as T; fn f(it: &T) { match *it { T {cause: _, reason: _} => () } } }
    { use baton::cluster::issuing::Pair as T; fn f(it: &T) { match *it { T {cert: _, key: _} => () } } }
    { use baton::cluster::issuing::Validity as T; fn f(it: &T) { match *it { T {from: _, to: _} => () } } }
    { use baton::cluster::metrics::By as T; fn f(it: &T) { match *it { T::Us {} | T::Them {} => () } } }
    { use baton::cluster::metrics::CallLabels as T; fn f(it: &T) { match *it { T {class: _, outcome: _} => () } } }
    { use baton::cluster::metrics::ClassLabel as T; fn f(it: &T) { match *it { T {class: _} => () } } }
    { use baton::cluster::metrics::RefusedLabels as T; fn f(it: &T) { match *it { T {by: _, cause: _} => () } } }
    { use baton::cluster::metrics::ReloadLabels as T; fn f(it: &T) { match *it { T {outcome: _} => () } } }
    { use baton::cluster::metrics::WayLabels as T; fn f(it: &T) { match *it { T {class: _, way: _} => () } } }
    { use baton::cluster::security::SecurityError as T; fn f(it: &T) { match *it { T::Nothing {} | T::Incomplete {0: _} | T::Both {} | T::NotLoopback {0: _} => () } } }
    { use baton::cluster::security::TlsSettings as T; fn f(it: &T) { match *it { T {ca: _, cert: _, key: _, insecure_loopback: _} => () } } }
    { use baton::cluster::tls::Files as T; fn f(it: &T) { match *it { T {ca: _, cert: _, key: _} => () } } }
    { use baton::cluster::tls::TlsError as T; fn f(it: &T) { match *it { T::File {0: _} | T::Content {path: _, what: _, reason: _} | T::Mismatch {cert: _, key: _, reason: _} | T::Untrusted {cert: _, ca: _, reason: _} | T::NotYet {cert: _, ca: _, reason: _} | T::Name {cert: _, names: _, node: _} => () } } }
    { use baton::config::Audit as T; fn f(it: &T) { match *it { T {empty_blocks_per_line: _, max_bytes: _, keep: _} => () } } }
    { use baton::config::BootstrapMode as T; fn f(it: &T) { match *it { T::Alone {} | T::Peers {0: _} | T::Join {0: _} => () } } }
    { use baton::config::Cluster as T; fn f(it: &T) { match *it { T {listen: _, advertise: _, first: _, dial: _} => () } } }
    { use baton::config::Config as T; fn f(it: &T) { match *it { T {files: _, node: _, da: _, p2p: _, rpc: _, kv: _, engine: _, queue: _, acknowledge: _, replay_window: _, max_block_bytes: _, audit: _, min_free_disk: _, snapshot: _, metrics: _, metrics_namespace: _, log: _, passphrase_file: _, raft: _, settings: _} => () } } }
    { use baton::config::ConfigError as T; fn f(it: &T) { match *it { T::Missing {path: _, what: _} | T::OtherName {path: _, found: _} | T::Empty {path: _, missing: _} | T::Unreadable {path: _, what: _, reason: _} | T::Syntax {path: _, line: _, reason: _} | T::UnknownKey {key: _, from: _} | T::BadValue {key: _, value: _, rule: _, from: _} | T::Contradiction {one: _, other: _, rule: _} | T::NotSupported {key: _, value: _, from: _, why: _} | T::NotSet {key: _, rule: _} => () } } }
    { use baton::config::Da as T; fn f(it: &T) { match *it { T {start_height: _, address: _, auth_token: _, submit_options: _, signing_addresses: _, submits_per_account: _, batching: _, namespace: _, data_namespace: _, forced_namespace: _, block_time: _, pool_blocks: _, request_timeout: _, max_blob_bytes: _, max_response_bytes: _} => () } } }
    { use baton::config::Engine as T; fn f(it: &T) { match *it { T {kind: _, kv_roots: _, kv_pool: _, call_timeout: _} => () } } }
    { use baton::config::EngineKind as T; fn f(it: &T) { match *it { T::Kv {} | T::App {0: _} => () } } }
    { use baton::config::Env as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton::config::Flags as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton::config::Kv as T; fn f(it: &T) { match *it { T {listen: _, advertise: _} => () } } }
    { use baton::config::Log as T; fn f(it: &T) { match *it { T {level: _, json: _, filter: _} => () } } }
    { use baton::config::Metrics as T; fn f(it: &T) { match *it { T {address: _, max_connections: _} => () } } }
    { use baton::config::Node as T; fn f(it: &T) { match *it { T {aggregator: _, light: _, catch_up: _, keep_blocks: _, readiness_max_behind: _, readiness_window: _, reads_da: _, asks_peers: _, block_time: _, max_pending: _, lazy_mode: _, lazy_block_interval: _, scrape_interval: _, max_clock_drift: _} => () } } }
    { use baton::config::P2p as T; fn f(it: &T) { match *it { T {listen_address: _, peers: _, blocked_peers: _, allowed_peers: _, disable_connection_gater: _} => () } } }
    { use baton::config::Peer as T; fn f(it: &T) { match *it { T {name: _, address: _} => () } } }
    { use baton::config::Queue as T; fn f(it: &T) { match *it { T {max_txs: _, max_bytes: _, max_tx_bytes: _, max_waiting: _} => () } } }
    { use baton::config::Raft as T; fn f(it: &T) { match *it { T {node_id: _, cluster: _, witness: _, heartbeat_interval: _, election_timeout_min: _, election_timeout_max: _, snapshot_threshold: _, trailing_logs: _, tls: _, record: _} => () } } }
    { use baton::config::Rpc as T; fn f(it: &T) { match *it { T {address: _, advertise: _} => () } } }
    { use baton::config::SettingOrigin as T; fn f(it: &T) { match *it { T {key: _, value: _, source: _} => () } } }
    { use baton::config::SnapshotSettings as T; fn f(it: &T) { match *it { T {interval: _, keep: _, join_blocks: _, trusted_proposer: _} => () } } }
    { use baton::config::Source as T; fn f(it: &T) { match *it { T::Default {} | T::File {path: _, line: _} | T::Env {0: _} | T::Flag {0: _} => () } } }
    { use baton::config::Warning as T; fn f(it: &T) { match *it { T {said: _, text: _} => () } } }
    { use baton::config::YamlValueError as T; fn f(it: &T) { match *it { T::NoSection {} | T::Twice {} | T::Several {} | T::Unquoted {} | T::Comma {} => () } } }
    { use baton::config::cluster::EntryError as T; fn f(it: &T) { match *it { T::Form {0: _} | T::Name {0: _} | T::SameName {0: _} | T::SameAddress {0: _} => () } } }
    { use baton::config::control::Control as T; fn f(it: &T) { match *it { T {address: _, access: _, tls: _, rate_limit: _} => () } } }
    { use baton::config::key::Key as T; fn f(it: &T) { match *it { T {name: _, kind: _, default: _, rule: _, treatment: _, when: _, secret: _, doc: _} => () } } }
    { use baton::config::key::Treatment as T; fn f(it: &T) { match *it { T::Own {} | T::Same {} | T::Translated {0: _} | T::Ignored {0: _} | T::Unsupported {0: _, 1: _} => () } } }
    { use baton::config::key::TypedKey as T; fn f(it: &T<()>) { match *it { T {name: _, ..} => () } } }
    { use baton::config::old::Now as T; fn f(it: &T) { match *it { T::Called {0: _} | T::Gone {0: _} => () } } }
    { use baton::config::old::Old as T; fn f(it: &T) { match *it { T {name: _, default: _, now: _} => () } } }
    { use baton::config::recommended::Recommendation as T; fn f(it: &T) { match *it { T {key: _, value: _, scope: _, ..} => () } } }
    { use baton::config::recommended::Scope as T; fn f(it: &T) { match *it { T::Chain {} | T::Node {} => () } } }
    { use baton::config::settings::Setting as T; fn f(it: &T) { match *it { T {key: _, value: _, source: _} => () } } }
    { use baton::config::value::Kind as T; fn f(it: &T) { match *it { T::Bool {} | T::Duration {} | T::Count {} | T::Bytes {} | T::Fraction {} | T::Text {} | T::List {} => () } } }
    { use baton::config::value::Rule as T; fn f(it: &T) { match *it { T::Any {} | T::Positive {} | T::AtLeast {0: _} | T::Between {0: _, 1: _} | T::Share {} | T::OneOf {0: _} | T::NotEmpty {} | T::Name {} | T::MetricName {} | T::Listen {} | T::ListenOrOff {} | T::Url {} | T::HttpUrl {} | T::HttpUrls {} | T::Json {} | T::MultiaddrOrOff {} | T::LogLevel {} | T::LogFilter {} => () } } }
    { use baton::config::value::Value as T; fn f(it: &T) { match *it { T::Bool {0: _} | T::Duration {0: _} | T::Number {0: _} | T::Fraction {0: _} | T::Text {0: _} | T::List {0: _} => () } } }
    { use baton::control::Config as T; fn f(it: &T) { match *it { T {access: _, rate_limit: _, version: _, refusals: _} => () } } }
    { use baton::control::Metrics as T; fn f(it: &T) { match *it { T {handshakes_refused: _, connections: _, ..} => () } } }
    { use baton::control::access_file::AccessFileError as T; fn f(it: &T) { match *it { T::File {0: _} | T::Line {path: _, line: _, reason: _} => () } } }
    { use baton::control::access_file::Denial as T; fn f(it: &T) { match *it { T::Member {} | T::Expired {} | T::Revoked {} | T::NoRole {} => () } } }
    { use baton::dev_da::DevDaConfig as T; fn f(it: &T) { match *it { T {listen: _, home: _, block_time: _, max_blob_size: _, latency: _, error_rate: _, seed: _, balance_utia: _} => () } } }
    { use baton::dev_da::DevDaError as T; fn f(it: &T) { match *it { T::Config {key: _, value: _, rule: _} | T::Listen {address: _, source: _} | T::Store {path: _, source: _} | T::NotOurs {path: _} | T::InUse {path: _} | T::Damaged {path: _, offset: _} => () } } }
    { use baton::dev_da::StrictConfig as T; fn f(it: &T) { match *it { T {strict: _, write_token: _, read_token: _, grpc_token: _, ..} => () } } }
    { use baton::devnet::Args as T; fn f(it: &T) { match *it { T {nodes: _, engine: _, engine_options: _, eth_chain_id: _, standard_contracts: _, proposer_admin: _, tls: _, home: _, base_port: _, block_time: _, da_block_time: _, run_for: _, sample: _, json: _, node_flags: _} => () } } }
    { use baton::devnet::Error as T; fn f(it: &T) { match *it { T::Nodes {0: _} | T::Engine {asked: _, known: _} | T::EngineOptions {given: _, nodes: _} | T::NoEthereum {} | T::OtherChainId {requested: _, found: _, home: _} | T::NoTime {0: _} | T::NoRoom {0: _} | T::PortTaken {port: _, what: _, name: _, source: _} | T::NoHome {} | T::Init {0: _} | T::Start {name: _, executable: _, source: _} | T::NeverListened {name: _, log: _, code: _} | T::Client {0: _} | T::System {what: _, source: _} => () } } }
    { use baton::devnet::home::Error as T; fn f(it: &T) { match *it { T::File {path: _, source: _} | T::Init {command: _, path: _, output: _} => () } } }
    { use baton::devnet::member_state::Change as T; fn f(it: &T) { match *it { T::Listens {pid: _, again: _} | T::NeverListened {pid: _, ending: _} | T::Ended {pid: _, ending: _} => () } } }
    { use baton::devnet::member_state::Ending as T; fn f(it: &T) { match *it { T {code: _, signal: _} => () } } }
    { use baton::devnet::member_state::Seen as T; fn f(it: &T) { match *it { T {ended: _, listening: _, stranger: _} => () } } }
    { use baton::devnet::member_state::State as T; fn f(it: &T) { match *it { T::Starting {0: _} | T::Up {0: _} | T::Adopted {0: _} | T::Down {} => () } } }
    { use baton::devnet::plan::Member as T; fn f(it: &T) { match *it { T {name: _, role: _, ports: _, home: _, log: _, args: _, init: _, key_of: _, tls: _} => () } } }
    { use baton::devnet::plan::Options as T; fn f(it: &T) { match *it { T {nodes: _, home: _, base_port: _, block_time: _, da_block_time: _, tls: _, engine: _, engine_options: _, eth_chain_id: _, standard_contracts: _, proposer_admin: _, node_flags: _} => () } } }
    { use baton::devnet::plan::Ports as T; fn f(it: &T) { match *it { T {rpc: _, kv: _, p2p: _, raft: _, eth: _} => () } } }
    { use baton::devnet::plan::Role as T; fn f(it: &T) { match *it { T::Da {} | T::Node {} => () } } }
    { use baton::devnet::plan::TlsPlace as T; fn f(it: &T) { match *it { T {authority: _, own: _} => () } } }
    { use baton::devnet::probe::NodeView as T; fn f(it: &T) { match *it { T {role: _, term: _, height: _, tip_term: _, executed: _, included: _, queue: _, ready: _, reasons: _} => () } } }
    { use baton::devnet::report::Detail as T; fn f(it: &T) { match *it { T::Url {url: _, ws: _} | T::Initialised {home: _} | T::Process {pid: _, log: _} | T::Ended {pid: _, ending: _, restart: _, log: _, tail: _} | T::Role {role: _, term: _} | T::Ready {reasons: _} | T::Failover {from: _, term: _, height: _, gap_ms: _} | T::Sample {tx: _, height: _, da_height: _, curl: _, receipt: _, chain_id: _, kill: _} | T::SampleFailed {error: _} | T::Block {height: _} | T::Stop {reason: _} => () } } }
    { use baton::devnet::report::Event as T; fn f(it: &T) { match *it { T {event: _, time: _, name: _, detail: _} => () } } }
    { use baton::devnet::report::Listening as T; fn f(it: &T) { match *it { T {name: _, role: _, pid: _, rpc: _, http: _, kv: _, p2p: _, raft: _, eth: _, home: _} => () } } }
    { use baton::devnet::sample::Error as T; fn f(it: &T) { match *it { T::NoAnswer {0: _} | T::Refused {status: _, body: _} | T::NoHeight {0: _} | T::NoNumber {0: _} | T::NotIncluded {0: _} => () } } }
    { use baton::devnet::succession::TakenOver as T; fn f(it: &T) { match *it { T {from: _, to: _, term: _, last: _, first: _} => () } } }
    { use baton::devnet::table::Row as T; fn f(it: &T) { match *it { T {name: _, role: _, term: _, height: _, executed: _, lag: _, included: _, queue: _, failover: _, pid: _} => () } } }
    { use baton::disk::Config as T; fn f(it: &T) { match *it { T {directory: _, min_free: _, reserve: _, interval: _, relief: _} => () } } }
    { use baton::disk::FreeSpaceHook as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton::disk::Metrics as T; fn f(it: &T) { match *it { T {free: _} => () } } }
    { use baton::disk::Room as T; fn f(it: &T) { match *it { T::Enough {} | T::Low {} | T::Critical {} => () } } }
    { use baton::doctor::DoctorArgs as T; fn f(it: &T) { match *it { T {json: _, strict: _, node: _} => () } } }
    { use baton::exit::ExitCode as T; fn f(it: &T) { match *it { T::Clean {} | T::Other {} | T::Usage {} | T::Integrity {} | T::RetryLater {} | T::Config {} => () } } }
    { use baton::exit::ExitError as T; fn f(it: &T) { match *it { T {code: _, message: _} => () } } }
    { use baton::explorer::Cell as T; fn f(it: &T) { match *it { T {text: _, link: _, time: _, state: _, code: _} => () } } }
    { use baton::explorer::Located as T; fn f(it: &T) { match *it { T::InBlock {0: _, 1: _} | T::Elsewhere {0: _} => () } } }
    { use baton::explorer::Part as T; fn f(it: &T) { match *it { T {fields: _, tables: _} => () } } }
    { use baton::explorer::Queue as T; fn f(it: &T) { match *it { T {which_wait: _, await_tx: _} => () } } }
    { use baton::explorer::Sheet as T; fn f(it: &T) { match *it { T {title: _, live: _, fields: _, tables: _, go: _} => () } } }
    { use baton::explorer::Source as T; fn f(it: &T) { match *it { T {reader: _, position: _, queue: _, app: _} => () } } }
    { use baton::explorer::State as T; fn f(it: &T) { match *it { T::Done {} | T::Waits {} | T::Failed {} => () } } }
    { use baton::explorer::Table as T; fn f(it: &T) { match *it { T {title: _, columns: _, rows: _, more: _} => () } } }
    { use baton::explorer::Wallet as T; fn f(it: &T) { match *it { T {chain_id: _, symbol: _, url: _, port: _} => () } } }
    { use baton::explorer::kv::Keys as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton::following::Following as T; fn f(it: &T) { match *it { T {settings: _, metrics: _, parts: _, pool: _, applied: _, forks: _, integrity_stop: _} => () } } }
    { use baton::following::FullNode as T; fn f(it: &T) { match *it { T {engine: _, next_proposer: _, observer: _, sync: _, history: _, offer: _, gossiped: _, peers: _, net_info: _, heads: _, waits: _, hint: _, disk: _, shutdown: _, reader: _} => () } } }
    { use baton::following::Metrics as T; fn f(it: &T) { match *it { T {engine: _, da: _, retriever: _, syncer: _, history: _, follow: _, gatherer: _, p2p: _} => () } } }
    { use baton::following::NoIntake as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton::following::OnOmission as T; fn f(it: &T) { match *it { T::Stop {} | T::Wait {} | _ => () } } }
    { use baton::following::Parts as T; fn f(it: &T) { match *it { T {world: _, store: _, execution: _, da: _, p2p: _, peers: _, snapshots: _, threads: _} => () } } }
    { use baton::following::PeerPorts as T; fn f(it: &T) { match *it { T {head: _, headers: _, data: _, report: _} => () } } }
    { use baton::following::Settings as T; fn f(it: &T) { match *it { T {engine: _, da: _, retriever: _, syncer: _, follow: _, gatherer: _, p2p: _, forced: _, keep_blocks: _, snapshots: _} => () } } }
    { use baton::genesis::Error as T; fn f(it: &T) { match *it { T::Missing {path: _} | T::File {0: _} | T::NotText {path: _} | T::Invalid {path: _, source: _} | T::OtherProposer {path: _, proposer: _, key: _, address: _} => () } } }
    { use baton::import::ImportArgs as T; fn f(it: &T) { match *it { T {from: _, finish: _, at: _, hash: _, old_rpc: _, old_key_stays: _, unreachable_ok: _, node: _} => () } } }
    { use baton::import::facts::Gap as T; fn f(it: &T) { match *it { T::NoHeader {0: _} | T::UnknownKey {height: _, address: _} | T::Spreading {0: _} | T::Unreadable {height: _, error: _} | T::Behind {head: _, known: _} | T::Backlog {0: _} | T::NoHead {0: _} => () } } }
    { use baton::import::facts::Old as T; fn f(it: &T) { match *it { T::Answers {} | T::Stopped {} | T::Unknown {0: _} => () } } }
    { use baton::import::facts::Shown as T; fn f(it: &T) { match *it { T {header: _, unread: _, ..} => () } } }
    { use baton::import::judge::Facts as T; fn f(it: &T) { match *it { T {height: _, hash: _, tip: _, in_use: _, answers: _, key: _, others: _} => () } } }
    { use baton::import::judge::Note as T; fn f(it: &T) { match *it { T::Silent {origin: _, why: _} | T::Unchecked {origin: _, why: _} | T::KeyStays {0: _} => () } } }
    { use baton::import::judge::Refusal as T; fn f(it: &T) { match *it { T::InUse {0: _} | T::Answers {0: _} | T::KeyStays {0: _} | T::SharedKey {} | T::MissingKey {0: _} | T::Behind {tip: _, height: _} | T::Ahead {tip: _, height: _} | T::OtherHash {height: _, here: _, said: _} | T::Later {origin: _, later: _, height: _} | T::Sibling {origin: _, height: _, theirs: _, here: _} | T::Silent {origin: _, why: _} => () } } }
    { use baton::import::judge::Seen as T; fn f(it: &T) { match *it { T::Nobody {0: _} | T::Silent {0: _} | T::Highest {0: _} => () } } }
    { use baton::import::judge::Waived as T; fn f(it: &T) { match *it { T {key_stays: _, silence: _} => () } } }
    { use baton::import::record::Finished as T; fn f(it: &T) { match *it { T {height: _, hash: _} => () } } }
    { use baton::import::record::Record as T; fn f(it: &T) { match *it { T {from: _, chain_id: _, genesis: _, old_rpc: _, old_data: _, old_key: _, finished: _} => () } } }
    { use baton::init::InitArgs as T; fn f(it: &T) { match *it { T {chain_id: _, member: _, genesis: _, profile_hash: _, new_chain: _, signer_from: _, forced_inclusion_epoch: _, fund: _, fund_dev_accounts: _, eth_chain_id: _, insecure_fast_kdf: _, ethereum: _, node: _} => () } } }
    { use baton::init::ethereum::EthereumArgs as T; fn f(it: &T) { match *it { T {min_base_fee: _, gas_per_byte: _, fee_recipient: _, parameter_admin: _, gas_limit: _, initial_base_fee: _, base_fee_max_change_denominator: _, base_fee_elasticity_multiplier: _, base_fee_sink: _, contract_size_limit: _, deploy_allowlist: _, mint_admin: _, proposer_admin: _, evolve: _, import_accounts: _, standard_contracts: _, no_standard_contracts: _} => () } } }
    { use baton::inquiry::InquiryError as T; fn f(it: &T) { match *it { T::Unreachable {0: _} | T::Unsupported {} | T::Refused {0: _} => () } } }
    { use baton::keys::AddArgs as T; fn f(it: &T) { match *it { T {generate: _, signer_from: _, insecure_fast_kdf: _} => () } } }
    { use baton::keys::Committed as T; fn f(it: &T) { match *it { T {tip: _, last_signed: _} => () } } }
    { use baton::keys::Entry as T; fn f(it: &T) { match *it { T {public: _, source: _, is_added: _, directory: _} => () } } }
    { use baton::keys::GuardShown as T; fn f(it: &T) { match *it { T {path: _, state: _, trouble: _, chain_id: _, genesis: _, height: _, hash: _, term: _} => () } } }
    { use baton::keys::Import as T; fn f(it: &T) { match *it { T {force: _, kdf: _} => () } } }
    { use baton::keys::Keyring as T; fn f(it: &T) { match *it { T {configured: _, ..} => () } } }
    { use baton::keys::KeysError as T; fn f(it: &T) { match *it { T::KeyFile {0: _} | T::File {0: _} | T::Stdin {0: _} | T::NotAKey {} | T::NodeKey {path: _, reason: _} | T::Guard {0: _} | T::Refused {0: _} | T::Emptied {0: _} | T::GuardInOrder {place: _, height: _} | T::Confirm {0: _} | T::Audit {0: _} => () } } }
    { use baton::keys::Plan as T; fn f(it: &T) { match *it { T {path: _, before: _, height: _, hash: _, tip: _} => () } } }
    { use baton::keys::Shown as T; fn f(it: &T) { match *it { T {address: _, public_key: _} => () } } }
    { use baton::keys::Source as T; fn f(it: &T) { match *it { T::File {} | T::Service {0: _} => () } } }
    { use baton::kv_http::Config as T; fn f(it: &T) { match *it { T {max_tx_bytes: _, max_batch_bytes: _, max_batch_txs: _, request_timeout: _, default_wait: _, max_wait: _, max_requests: _, max_body_bytes: _, max_listings: _, max_entries: _, max_listing_bytes: _, leader_within: _} => () } } }
    { use baton::kv_http::KvHttp as T; fn f(it: &T) { match *it { T {post: _, gather: _, await_tx: _, pooled: _, cluster: _, view: _, reads: _, admit: _, config: _, metrics: _} => () } } }
    { use baton::kv_http::Metrics as T; fn f(it: &T) { match *it { T {accepted: _, refused: _, overloaded: _} => () } } }
    { use baton::kv_http::pool::PoolIntake as T; fn f(it: &T) { match *it { T {pool: _, supervisor: _, sequencer: _, reader: _} => () } } }
    { use baton::load::Args as T; fn f(it: &T) { match *it { T {url: _, rpc: _, eth: _, eth_key: _, eth_batch: _, rate: _, run_for: _, connections: _, size: _, wait: _, seed: _, verify: _, json: _} => () } } }
    { use baton::load::Error as T; fn f(it: &T) { match *it { T::Url {flag: _, value: _, reason: _} | T::Client {0: _} | T::NoAnswer {url: _, setting: _, source: _} | T::Refused {url: _, reason: _} | T::Lost {missing: _, acknowledged: _, example: _} | T::Output {0: _} => () } } }
    { use baton::load::tally::Counters as T; fn f(it: &T) { match *it { T {executed: _, blocks: _} => () } } }
    { use baton::load::tally::Summary as T; fn f(it: &T) { match *it { T {seconds: _, seed: _, accepted: _, accepted_per_second: _, committed_per_second: _, executed_per_second: _, refused: _, back_pressure: _, failed: _, posted_again: _, verified: _, p50_ms: _, p99_ms: _, max_ms: _, blocks_per_second: _} => () } } }
    { use baton::load::target::Outcome as T; fn f(it: &T) { match *it { T::Accepted {} | T::Committed {} | T::Executed {} | T::Refused {0: _} | T::Failed {} => () } } }
    { use baton::load::target::Wait as T; fn f(it: &T) { match *it { T::None {} | T::Accepted {} | T::Committed {} | T::Executed {} => () } } }
    { use baton::load::transfers::Summary as T; fn f(it: &T) { match *it { T {sent: _, mined: _, refused: _, seconds: _, mined_per_second: _, mined_after_ms: _} => () } } }
    { use baton::namespaces::Role as T; fn f(it: &T) { match *it { T::Sequencer {} | T::FullNode {} => () } } }
    { use baton::p2p::Config as T; fn f(it: &T) { match *it { T {listen: _, peers: _, blocked: _, discovers: _, headers_only: _} => () } } }
    { use baton::p2p::Error as T; fn f(it: &T) { match *it { T::Listen {address: _, reason: _} | T::Address {key: _, address: _, reason: _} | T::Host {0: _} => () } } }
    { use baton::p2p::Metrics as T; fn f(it: &T) { match *it { T {published: _, unpublished: _, shed: _, waiting_bytes: _, answering_bytes: _, unanswered: _, forgotten: _} => () } } }
    { use baton::plan::PlanArgs as T; fn f(it: &T) { match *it { T {file: _, out: _, insecure_fast_kdf: _} => () } } }
    { use baton::profile::FileDigest as T; fn f(it: &T) { match *it { T {bytes: _, sha256: _} => () } } }
    { use baton::profile::History as T; fn f(it: &T) { match *it { T {tip: _, pruned: _, snapshot: _} => () } } }
    { use baton::profile::Profile as T; fn f(it: &T) { match *it { T {genesis: _, settings: _, file: _} => () } } }
    { use baton::profile::Reply as T; fn f(it: &T) { match *it { T {profile: _, standing: _, history: _, proposer: _} => () } } }
    { use baton::profile::Request as T; fn f(it: &T) { match *it { T::Profile {} | T::File {offset: _} => () } } }
    { use baton::profile::Standing as T; fn f(it: &T) { match *it { T::New {} | T::Founder {} | T::Established {} => () } } }
    { use baton::record::CredentialsError as T; fn f(it: &T) { match *it { T::File {0: _} | T::Content {origin: _, what: _} | T::Mismatch {cert: _, key: _} | T::Kubeconfig {path: _, problem: _} | T::NoPod {} => () } } }
    { use baton::record::EtcdKey as T; fn f(it: &T) { match *it { T {endpoints: _, key: _} => () } } }
    { use baton::record::EtcdTls as T; fn f(it: &T) { match *it { T {ca: _, identity: _} => () } } }
    { use baton::record::KubeconfigError as T; fn f(it: &T) { match *it { T::Syntax {0: _} | T::NoContext {} | T::Unknown {kind: _, name: _} | T::Unsupported {field: _, remedy: _} | T::Server {} | T::ServerName {} | T::Needs {0: _, 1: _} => () } } }
    { use baton::record::LeaseName as T; fn f(it: &T) { match *it { T {namespace: _, name: _} => () } } }
    { use baton::record::Location as T; fn f(it: &T) { match *it { T::Kubernetes {0: _} | T::Etcd {0: _} => () } } }
    { use baton::record::LocationError as T; fn f(it: &T) { match *it { T::Form {} | T::Credentials {} | T::Namespace {} | T::Name {} | T::Endpoint {} | T::Endpoints {} | T::Key {} => () } } }
    { use baton::record::Settings as T; fn f(it: &T) { match *it { T {location: _, kubeconfig: _, context: _, etcd_tls: _} => () } } }
    { use baton::recover::RecoverArgs as T; fn f(it: &T) { match *it { T {at: _, hash: _, unreachable_ok: _, give_up: _, merge: _, others_are_gone: _, node: _} => () } } }
    { use baton::rpc::About as T; fn f(it: &T) { match *it { T {recent: _, app: _, block_time: _, lazy_interval: _, max_da_backlog: _, disk_free: _, disk_min_free: _, certificate: _, blobs: _, queue: _, explorer: _, pool: _, spending: _, profile: _} => () } } }
    { use baton::rpc::BindError as T; fn f(it: &T) { match *it { T::Taken {address: _} | T::Refused {address: _, source: _} => () } } }
    { use baton::rpc::Chain as T; fn f(it: &T) { match *it { T {store: _, genesis: _, signer: _, header_namespace: _, data_namespace: _, engine_position: _, next_proposer: _, reads: _} => () } } }
    { use baton::rpc::Condition as T; fn f(it: &T) { match *it { T {node_status: _, now: _, stale_after: _} => () } } }
    { use baton::rpc::Limits as T; fn f(it: &T) { match *it { T {connections: _, first_request: _, idle: _, request: _, body: _, bodies: _, answers: _, calls: _, reads: _, drain: _} => () } } }
    { use baton::rpc::Parts as T; fn f(it: &T) { match *it { T {node: _, chain: _, condition: _, metrics: _, counters: _, limits: _, net_info: _, about: _} => () } } }
    { use baton::rpc::Report as T; fn f(it: &T) { match *it { T {status: _, reasons: _} => () } } }
    { use baton::rpc::handshake::Handshake as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton::start::NoProducer as T; fn f(it: &T) { match *it { T::Follows {} | T::Restores {} | T::Joins {} => () } } }
    { use baton::start::Start as T; fn f(it: &T) { match *it { T {config: _, genesis: _, keys: _} => () } } }
    { use baton::status::Config as T; fn f(it: &T) { match *it { T {reply_within: _} => () } } }
    { use baton::status::Links as T; fn f(it: &T) { match *it { T {raft_view: _, supervisor_view: _, queue_view: _, signer_view: _, cluster_view: _, reads_view: _} => () } } }
    { use baton::status::following::Config as T; fn f(it: &T) { match *it { T {reply_within: _, mode: _, max_behind: _, readiness_window: _} => () } } }
    { use baton::store_tool::GenerateArgs as T; fn f(it: &T) { match *it { T {blocks: _, txs: _, tx_bytes: _, txs_from: _, interval: _, node: _} => () } } }
    { use baton::store_tool::TipView as T; fn f(it: &T) { match *it { T {height: _, hash: _, time: _, signed: _, proposer: _} => () } } }
    { use baton::store_tool::View as T; fn f(it: &T) { match *it { T {storage: _, boot: _, chain_id: _, genesis_hash: _, tip: _, next_proposer: _, known_keys: _, first_height_with_body: _, missing: _, applied: _, members: _, da_included: _, queued: _, engine_height: _, engine_root: _, engine_error: _, cluster_settings: _, free_space: _} => () } } }
    { use baton::tls_tool::TlsCommand as T; fn f(it: &T) { match *it { T::Ca {out: _, days: _} | T::Node {name: _, ca: _, out: _, address: _, days: _} | T::Client {name: _, ca: _, out: _, days: _} => () } } }
    { use baton::tls_tool::TlsToolError as T; fn f(it: &T) { match *it { T::Exists {0: _} | T::File {0: _} | T::Name {0: _} | T::Authority {path: _, reason: _} | T::RunOut {0: _} | T::Certificate {0: _} => () } } }
    { use baton::wiring::Between as T; fn f(it: &T<()>) { match *it { T {0: _} => () } } }
    { use baton::wiring::ClusterPorts as T; fn f(it: &T) { match *it { T {view: _, change: _, pause: _, resume: _, transfer: _, tell: _, campaign: _, stand: _, heartbeats: _, forward: _, fetch: _, plan: _, settings: _, adopt: _} => () } } }
    { use baton::wiring::DaPorts as T; fn f(it: &T) { match *it { T {submit: _, get: _, head: _} => () } } }
    { use baton::wiring::EnginePorts as T; fn f(it: &T) { match *it { T {init_chain: _, position: _, pending_txs: _, filter: _, execute: _, rollback: _, set_final: _, pool: _} => () } } }
    { use baton::wiring::ExtraPorts as T; fn f(it: &T) { match *it { T {archive: _, checked: _, reasons: _, prove_key: _, da_limit: _, ..} => () } } }
    { use baton::wiring::Extras as T; fn f(it: &T) { match *it { T {lookout: _, archiver: _, da_start: _, prunes_headers: _, detects_silence: _, da_meter: _, da_fees: _, ..} => () } } }
    { use baton::wiring::Links as T; fn f(it: &T) { match *it { T {executor: _, da_submitter: _, reaper: _, sequencer: _, syncer: _, engine_health: _, raft: _, p2p: _, ..} => () } } }
    { use baton::wiring::Metrics as T; fn f(it: &T) { match *it { T {raft: _, sequencer: _, relay: _, engine: _, executor: _, reaper: _, da: _, da_submitter: _, syncer: _, history: _, timekeeper: _, supervisor: _, p2p: _, inbox: _, reads: _} => () } } }
    { use baton::wiring::Node as T; fn f(it: &T) { match *it { T {raft: _, cluster: _, sequencer: _, which_wait: _, post_each: _, engine: _, next_proposer: _, state: _, history: _, compare_history: _, timing: _, survey_keys: _, signer: _, da: _, p2p: _, shutdown: _, supervisor: _, hand_off: _, app_calls: _, control: _, repost: _, pause: _, resume: _, prepare_stop: _, disk: _, reads: _, reads_view: _, reader: _} => () } } }
    { use baton::wiring::P2pPorts as T; fn f(it: &T) { match *it { T {publish: _, publish_tail: _, fetch_headers: _, fetch_data: _, fetch_head: _, fetch_by_hash: _, report: _, net_info: _} => () } } }
    { use baton::wiring::Parts as T; fn f(it: &T) { match *it { T {world: _, store: _, transport: _, execution: _, da: _, signer: _, progress: _, threads: _, p2p: _, snapshots: _} => () } } }
    { use baton::wiring::PoolLinks as T; fn f(it: &T) { match *it { T {post_each: _, forwarded: _, drop_txs: _, find: _, relay: _} => () } } }
    { use baton::wiring::RaftPorts as T; fn f(it: &T) { match *it { T {propose: _, settle: _, record: _, view: _} => () } } }
    { use baton::wiring::SequencerEvents as T; fn f(it: &T) { match *it { T {applied: _, executed: _, followed: _, leadership: _, standing: _, disk: _, hold_txs: _, count_accepted: _, post_each: _, which_wait: _, shutdown: _} => () } } }
    { use baton::wiring::SequencerPorts as T; fn f(it: &T) { match *it { T {submit_txs: _, post_txs: _, forwarded: _, next_batch: _, await_txs: _, drop_txs: _, await_tx: _, find: _, view: _} => () } } }
    { use baton::wiring::Settings as T; fn f(it: &T) { match *it { T {raft: _, sequencer: _, engine: _, executor: _, reaper: _, da: _, da_submitter: _, syncer: _, supervisor: _, signer: _, reads: _, p2p: _, inbox: _, snapshots: _, keep_blocks: _} => () } } }
    { use baton::wiring::SignerPorts as T; fn f(it: &T) { match *it { T {check_guard: _, note_signed: _, sign: _, sign_again: _, sign_envelope: _, sign_data: _, view: _} => () } } }
    { use baton::wiring::StatePorts as T; fn f(it: &T) { match *it { T {import: _, snapshot: _, prune: _} => () } } }
    { use baton::wiring::SupervisorPorts as T; fn f(it: &T) { match *it { T {leadership: _, term_applied: _, lease: _, applied: _, raft_health: _, told: _, members: _, executed: _, engine_health: _, followed: _, execution_trouble: _, production: _, da_state: _, disk: _, view: _, hand_off: _, plan_hand_off: _, hand_off_in_term: _, prepare_stop: _, standing: _, shutdown: _} => () } } }
    { use baton::wiring::SyncerPorts as T; fn f(it: &T) { match *it { T {applied: _, term_applied: _} => () } } }
    { use baton::wiring::Threads as T; fn f(it: &T) { match *it { T::Dedicated {} | T::Shared {} => () } } }
    { use baton::wiring::Wiring as T; fn f(it: &T) { match *it { T {settings: _, metrics: _, parts: _, third_vote: _, stored_keys: _, raft: _, proposals: _, told: _, members: _, blocks: _, sequencer: _, sequencer_events: _, pool: _, engine: _, signer: _, da: _, syncer: _, supervisor: _, p2p: _, executor: _, reaper: _, da_submitter: _, integrity_stop: _, leadership_audit: _, da_reports: _, on_start: _} => () } } }
    { use baton::witness::Absent as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_actors::availability::da::Config as T; fn f(it: &T) { match *it { T {request_timeout: _, submits_in_flight: _, reads_in_flight: _, block_time: _} => () } } }
    { use baton_actors::availability::da::FailureLabels as T; fn f(it: &T) { match *it { T {request: _, reason: _} => () } } }
    { use baton_actors::availability::da::Metrics as T; fn f(it: &T) { match *it { T {in_flight: _, failures: _, seconds: _, block_time: _, accounts: _} => () } } }
    { use baton_actors::availability::da::Proof as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_actors::availability::da::RequestLabels as T; fn f(it: &T) { match *it { T {request: _} => () } } }
    { use baton_actors::availability::da::accounts::AccountLabel as T; fn f(it: &T) { match *it { T {account: _} => () } } }
    { use baton_actors::availability::da::accounts::Metrics as T; fn f(it: &T) { match *it { T {submissions: _, refusals: _, in_flight: _} => () } } }
    { use baton_actors::availability::da::accounts::Outcome as T; fn f(it: &T) { match *it { T::Taken {} | T::Failed {} | T::Refused {} | T::Unknown {} => () } } }
    { use baton_actors::availability::da::accounts::Turn as T; fn f(it: &T) { match *it { T {address: _, ..} => () } } }
    { use baton_actors::availability::da::celestia::BalanceError as T; fn f(it: &T) { match *it { T::Unsupported {} | T::NoAddress {} | T::Malformed {} | T::Failed {0: _} => () } } }
    { use baton_actors::availability::da::celestia::Config as T; fn f(it: &T) { match *it { T {address: _, auth_token: _, request_timeout: _, submit_options: _, signing_addresses: _, submits_per_account: _, max_answer: _} => () } } }
    { use baton_actors::availability::da::celestia::ConfigError as T; fn f(it: &T) { match *it { T::Address {address: _, reason: _} | T::AuthToken {} | T::Http {0: _} => () } } }
    { use baton_actors::availability::da::celestia::DaEvent as T; fn f(it: &T) { match *it { T {height: _, blobs: _, time: _} => () } } }
    { use baton_actors::availability::da::celestia::SubmitOptions as T; fn f(it: &T) { match *it { T {gas_price: _, is_gas_price_set: _, max_gas_price: _, gas: _, tx_priority: _, key_name: _, signer_address: _, fee_granter_address: _} => () } } }
    { use baton_actors::availability::da::json::BlobJson as T; fn f(it: &T) { match *it { T {namespace: _, data: _, share_version: _, commitment: _, index: _, signer: _} => () } } }
    { use baton_actors::availability::da::json::CommitmentJson as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_actors::availability::da::json::NamespaceJson as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_actors::availability::da::json::SubmissionJson as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_actors::availability::da::json::SubscriptionJson as T; fn f(it: &T) { match *it { T {blobs: _, height: _, header: _} => () } } }
    { use baton_actors::availability::da_cost::Pricing as T; fn f(it: &T) { match *it { T {gas_price: _, gas_limit: _} => () } } }
    { use baton_actors::availability::da_cost::Rates as T; fn f(it: &T) { match *it { T {window: _, tia_per_day: _, fees_per_day: _} => () } } }
    { use baton_actors::availability::da_submitter::BatchLabel as T; fn f(it: &T) { match *it { T {reason: _} => () } } }
    { use baton_actors::availability::da_submitter::Config as T; fn f(it: &T) { match *it { T {header_namespace: _, data_namespace: _, signer: _, data_key_from: _, batching: _, max_bytes: _, max_blobs: _, interval: _, da_block_time: _, submit_within: _, reply_within: _, pool_blocks: _, gas_price: _} => () } } }
    { use baton_actors::availability::da_submitter::FailureLabel as T; fn f(it: &T) { match *it { T {reason: _} => () } } }
    { use baton_actors::availability::da_submitter::Links as T; fn f(it: &T) { match *it { T {submit: _, get: _, head: _, sign_envelope: _, sign_data: _, position: _, record: _, state: _, report: _} => () } } }
    { use baton_actors::availability::da_submitter::Metrics as T; fn f(it: &T) { match *it { T {pending: _, resends: _, failures: _, last_failure: _, blobs: _, bytes: _, found: _, batches: _} => () } } }
    { use baton_actors::availability::da_submitter::batching::Batching as T; fn f(it: &T) { match *it { T {strategy: _, enough_bytes: _, max_delay: _, min_items: _, most_waiting: _} => () } } }
    { use baton_actors::availability::da_submitter::batching::PendingBlocks as T; fn f(it: &T) { match *it { T {heights: _, blobs: _, bytes: _, since_last: _, behind: _, paused: _} => () } } }
    { use baton_actors::availability::da_submitter::batching::Reason as T; fn f(it: &T) { match *it { T::Immediate {} | T::Size {} | T::Time {} | T::Backlog {} | T::Pause {} | T::Empty {} => () } } }
    { use baton_actors::availability::da_submitter::batching::Strategy as T; fn f(it: &T) { match *it { T::Immediate {} | T::Size {} | T::Time {} | T::Adaptive {} => () } } }
    { use baton_actors::availability::da_submitter::posting::Error as T; fn f(it: &T) { match *it { T::NoReply {callee: _, source: _} | T::Da {0: _} | T::Sign {0: _} | T::Record {0: _} | T::Engine {0: _} | T::Store {0: _} => () } } }
    { use baton_actors::availability::da_submitter::posting::Failed as T; fn f(it: &T) { match *it { T {error: _, sent: _} => () } } }
    { use baton_actors::availability::da_submitter::posting::Posted as T; fn f(it: &T) { match *it { T::Nothing {} | T::Searched {found: _, to: _, head: _, missing: _} | T::Verified {lost: _} | T::Unverified {0: _} | T::Range {range: _, blobs: _, bytes: _, commitments: _, full: _, went_back: _} => () } } }
    { use baton_actors::availability::da_submitter::posting::Sent as T; fn f(it: &T) { match *it { T {since: _, first: _, last: _, blobs: _, bytes: _} => () } } }
    { use baton_actors::availability::da_submitter::posting::Target as T; fn f(it: &T) { match *it { T::Next {} | T::Lost {0: _, 1: _} => () } } }
    { use baton_actors::consensus::members::admit::Denial as T; fn f(it: &T) { match *it { T::Malformed {} | T::OtherCluster {} | T::Stranger {} | T::NotVoter {} | T::Impostor {} | T::Reverted {} | T::Stopped {} | T::Busy {} => () } } }
    { use baton_actors::consensus::members::admit::LocalState as T; fn f(it: &T) { match *it { T {cluster: _, initialised: _, membership: _, leads: _} => () } } }
    { use baton_actors::consensus::members::admit::MemberStatus as T; fn f(it: &T) { match *it { T::Voter {} | T::Learner {} | T::Stranger {} => () } } }
    { use baton_actors::consensus::members::head_parts::HeadPart as T; fn f(it: &T) { match *it { T {hash: _, total: _, offset: _, bytes: _} => () } } }
    { use baton_actors::consensus::members::history::ServedHistory as T; fn f(it: &T) { match *it { T {read: _, view: _} => () } } }
    { use baton_actors::consensus::members::metrics::Failure as T; fn f(it: &T) { match *it { T {member: _, class: _, cause: _} => () } } }
    { use baton_actors::consensus::members::metrics::Metrics as T; fn f(it: &T) { match *it { T {last_log: _, committed: _, applied: _, purged: _, voters: _, learners: _, command_version: _, fenced: _, refused: _, reopened: _, reverted: _, rebuilt: _, patience: _, elections: _, leader_silences: _, silence_limit: _, leader_changes: _, snapshots_sent: _, snapshots_installed: _, snapshot_index: _, forwarded: _, forwarded_here: _, blocks_served: _, conditions_dropped: _, record_usable: _, record_asked: _, record_writes: _, record_failures: _, commit: _, apply: _, append: _, lag: _, matched: _, last_contact: _, failures: _, denied: _, ..} => () } } }
    { use baton_actors::consensus::members::metrics::Peer as T; fn f(it: &T) { match *it { T {member: _} => () } } }
    { use baton_actors::consensus::members::metrics::Refused as T; fn f(it: &T) { match *it { T {cause: _} => () } } }
    { use baton_actors::consensus::members::pausing::Refusal as T; fn f(it: &T) { match *it { T::Version {0: _} | T::Unreported {0: _} | T::TooLong {} => () } } }
    { use baton_actors::consensus::members::transport::CallError as T; fn f(it: &T) { match *it { T::Unreachable {0: _} | T::TimedOut {0: _} | T::Refused {0: _} | T::Outlived {0: _} | T::Denied {0: _} | T::TooLarge {bytes: _, limit: _} => () } } }
    { use baton_actors::consensus::members::transport::Caller as T; fn f(it: &T) { match *it { T {id: _, name: _, storage: _, boot: _, cluster: _} => () } } }
    { use baton_actors::consensus::members::transport::Class as T; fn f(it: &T) { match *it { T::Urgent {} | T::Append {} | T::Bulk {} => () } } }
    { use baton_actors::consensus::members::transport::NoTransport as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_actors::consensus::members::transport::silence::Silence as T; fn f(it: &T) { match *it { T {since: _, limit: _, ..} => () } } }
    { use baton_actors::consensus::members::validate::Fault as T; fn f(it: &T) { match *it { T::Term {term: _, known: _} | T::Elected {} | T::NotElected {0: _} | T::Gap {found: _, expected: _} | T::TermFalls {0: _} | T::FutureTerm {entry: _, term: _, sender: _} | T::Index {entry: _, index: _} | T::Contradiction {covered: _, committed: _} => () } } }
    { use baton_actors::consensus::members::validate::Known as T; fn f(it: &T) { match *it { T {term: _, committed: _} => () } } }
    { use baton_actors::consensus::members::wire::Answer as T; fn f(it: &T) { match *it { T::Vote {vote: _, granted: _, last: _} | T::Append {0: _} | T::Snapshot {0: _} | T::Transfer {0: _} | T::Taken {} | T::Forward {0: _} | T::Fetch {0: _} | T::Identity {0: _} | T::Join {0: _} | T::Pause {0: _} | T::Accepted {0: _} | T::DaHead {0: _} | T::Settings {0: _} | T::Offers {0: _} | T::Chunk {0: _} | T::Admit {0: _} | T::App {0: _} | T::History {0: _} | T::HistoryView {0: _} | T::ReadIndex {0: _} | T::ClusterSettings {0: _} | T::Denied {denial: _, reason: _} | T::Timing {0: _} | T::Control {0: _} | T::Keys {keys: _, known: _} => () } } }
    { use baton_actors::consensus::members::wire::Append as T; fn f(it: &T) { match *it { T {vote: _, previous: _, committed: _, entries: _} => () } } }
    { use baton_actors::consensus::members::wire::Appended as T; fn f(it: &T) { match *it { T::Success {} | T::Partial {0: _} | T::Conflict {} | T::HigherVote {0: _} => () } } }
    { use baton_actors::consensus::members::wire::Ballot as T; fn f(it: &T) { match *it { T {vote: _, last: _, transfer: _} => () } } }
    { use baton_actors::consensus::members::wire::Call as T; fn f(it: &T) { match *it { T::Vote {0: _} | T::PreVote {0: _} | T::Append {0: _} | T::Snapshot {vote: _, head: _} | T::Transfer {from: _, to: _, last: _} | T::SnapshotPart {vote: _, part: _} => () } } }
    { use baton_actors::consensus::members::wire::Commit as T; fn f(it: &T) { match *it { T {id: _, voters: _} => () } } }
    { use baton_actors::consensus::members::wire::Content as T; fn f(it: &T) { match *it { T::Blank {} | T::Membership {0: _} | T::Command {0: _} => () } } }
    { use baton_actors::consensus::members::wire::Identity as T; fn f(it: &T) { match *it { T {member: _, cluster: _, initialised: _, leader: _, forming: _} => () } } }
    { use baton_actors::consensus::members::wire::JoinRefusal as T; fn f(it: &T) { match *it { T::NotLeader {0: _} | T::Later {0: _} | T::Refused {0: _} => () } } }
    { use baton_actors::consensus::members::wire::RaftCall as T; fn f(it: &T) { match *it { T {cluster: _, call: _} => () } } }
    { use baton_actors::consensus::members::wire::ReadReport as T; fn f(it: &T) { match *it { T {vote: _, commit: _} => () } } }
    { use baton_actors::consensus::members::wire::Record as T; fn f(it: &T) { match *it { T {id: _, content: _} => () } } }
    { use baton_actors::consensus::members::wire::Request as T; fn f(it: &T) { match *it { T::Raft {0: _} | T::Condition {0: _} | T::Forward {txs: _, checked: _} | T::Fetch {from: _, hash: _, max_bytes: _, down_to: _} | T::Identify {} | T::Join {member: _} | T::Pause {reason: _} | T::Peer {address: _} | T::Accepted {} | T::DaHead {} | T::Report {0: _} | T::Settings {} | T::Offers {from: _} | T::Chunk {height: _, index: _, hash: _} | T::Reserved {} | T::Hint {0: _} | T::Admit {0: _} | T::App {0: _} | T::History {0: _} | T::HistoryView {} | T::ReadIndex {} | T::ClusterSettings {} | T::Status {0: _, 1: _} | T::Timing {millis: _} | T::Control {0: _} | T::Keys {} => () } } }
    { use baton_actors::consensus::members::wire::TransferRefusal as T; fn f(it: &T) { match *it { T::VoteChanged {expected: _, actual: _} | T::NotFlushed {expected: _, actual: _} => () } } }
    { use baton_actors::consensus::raft::Bootstrap as T; fn f(it: &T) { match *it { T::Sole {} | T::Peers {0: _} | T::Join {0: _} => () } } }
    { use baton_actors::consensus::raft::Config as T; fn f(it: &T) { match *it { T {member: _, settings: _, heartbeat_interval: _, election_timeout_min: _, election_timeout_max: _, snapshot_after: _, keep_entries: _, keep_bytes: _, bootstrap: _, fresh_cluster: _, question_within: _, reopen_after: _, longest_pause: _} => () } } }
    { use baton_actors::consensus::raft::Links as T; fn f(it: &T) { match *it { T {leadership: _, term_applied: _, lease: _, applied: _, health: _, told: _, members: _, blocks: _, forwarded: _, admit: _, accepted: _, standing: _, da_head: _, da_reports: _, hints: _, snapshots: _, integrity_stop: _} => () } } }
    { use baton_actors::consensus::raft::Peer as T; fn f(it: &T) { match *it { T {name: _, address: _} => () } } }
    { use baton_actors::consensus::raft::bootstrap::Step as T; fn f(it: &T) { match *it { T::Initialise {0: _} | T::Join {0: _} | T::Wait {0: _} => () } } }
    { use baton_actors::consensus::raft::bootstrap::WaitReason as T; fn f(it: &T) { match *it { T::OtherCluster {address: _, cluster: _} | T::NoReply {0: _} | T::NoCluster {} | T::OtherList {address: _, name: _, theirs: _, ours: _} | T::Added {address: _, name: _, cluster: _} | T::SameName {0: _} | T::NotFound {0: _} | T::Copy {} | T::First {0: _} | T::NoLeader {} => () } } }
    { use baton_actors::consensus::raft::membership::Change as T; fn f(it: &T) { match *it { T {change: _, retain: _} => () } } }
    { use baton_actors::consensus::raft::membership::QueueLength as T; fn f(it: &T) { match *it { T::Known {0: _} | T::Unknown {0: _} => () } } }
    { use baton_actors::consensus::raft::membership::Refusal as T; fn f(it: &T) { match *it { T::InProgress {} | T::NoReply {0: _} | T::OtherName {address: _, found: _, name: _} | T::KnownStorage {address: _, member: _} | T::OtherStorage {0: _} | T::OtherCluster {address: _, cluster: _} | T::OwnMembership {0: _} | T::NoNames {} | T::Unknown {0: _} | T::Learner {0: _} | T::Voter {0: _} | T::Leader {0: _} | T::Unreachable {0: _} | T::LogBehind {name: _, matched: _, last: _} | T::NoReport {0: _} | T::NotExecuted {name: _, executed: _, tip: _} | T::BodiesMissing {name: _, first: _, wanted: _} | T::HasTxs {name: _, count: _} | T::TxsUnknown {name: _, reason: _} | T::FewBodies {voters: _, complete: _, first: _} | T::NoMajority {voters: _, reachable: _} | T::TwoVoters {} | T::RecordAddress {0: _} | T::RecordLearner {} => () } } }
    { use baton_actors::consensus::raft::membership::Situation as T; fn f(it: &T) { match *it { T {own: _, cluster: _, membership: _, version: _, last_log: _, matched: _, reachable: _, conditions: _, first_body: _, holds: _, adds_record: _} => () } } }
    { use baton_actors::consensus::raft::retention::Holder as T; fn f(it: &T) { match *it { T {voter: _, last_log: _, first_body: _, tip: _} => () } } }
    { use baton_actors::consensus::raft::retention::Limits as T; fn f(it: &T) { match *it { T {entries: _, bytes: _} => () } } }
    { use baton_actors::consensus::raft::retention::Situation as T; fn f(it: &T) { match *it { T {purged: _, last: _, snapshot: _, newest_within: _, lowest_block: _, tip: _, members: _} => () } } }
    { use baton_actors::execution::barrier::Config as T; fn f(it: &T) { match *it { T {timeout: _, max_waiting: _} => () } } }
    { use baton_actors::execution::barrier::Links as T; fn f(it: &T) { match *it { T {read_index: _, position: _} => () } } }
    { use baton_actors::execution::barrier::Metrics as T; fn f(it: &T) { match *it { T {wait: _, rounds: _, ..} => () } } }
    { use baton_actors::execution::engine::Config as T; fn f(it: &T) { match *it { T {call_timeout: _, max_waiting: _, results_kept: _, hints: _} => () } } }
    { use baton_actors::execution::engine::ImportProgress as T; fn f(it: &T) { match *it { T::More {} | T::Done {0: _} => () } } }
    { use baton_actors::execution::engine::ImportStep as T; fn f(it: &T) { match *it { T::Begin {} | T::Records {0: _} | T::Finish {} => () } } }
    { use baton_actors::execution::engine::Links as T; fn f(it: &T) { match *it { T {executed: _, health: _, hints: _} => () } } }
    { use baton_actors::execution::engine::Metrics as T; fn f(it: &T) { match *it { T {height: _, blocks: _, applied: _, skipped: _, duration: _, waiting: _, refused: _, healthy: _, lost: _, snapshot: _, snapshots_wrong: _, hints_used: _, hints_missing: _, hints_refused: _} => () } } }
    { use baton_actors::execution::engine::SnapshotPlan as T; fn f(it: &T) { match *it { T {snapshots: _, staging: _, store: _, signer: _, every: _} => () } } }
    { use baton_actors::execution::engine::kv::Config as T; fn f(it: &T) { match *it { T {roots: _, undo_blocks: _, pool: _} => () } } }
    { use baton_actors::execution::engine::kv::Listing as T; fn f(it: &T) { match *it { T {entries: _, truncated: _} => () } } }
    { use baton_actors::execution::engine::kv::OpenError as T; fn f(it: &T) { match *it { T::Engine {0: _} | T::Roots {has: _, set: _} => () } } }
    { use baton_actors::execution::engine::kv::PoolLimits as T; fn f(it: &T) { match *it { T {txs: _, bytes: _, tx_bytes: _, max_age: _, remembered: _} => () } } }
    { use baton_actors::execution::engine::kv::Roots as T; fn f(it: &T) { match *it { T::Tree {} | T::Testapp {} => () } } }
    { use baton_actors::execution::engine::kv::Stats as T; fn f(it: &T) { match *it { T {height: _, blocks: _, txs: _} => () } } }
    { use baton_actors::execution::syncer::Config as T; fn f(it: &T) { match *it { T {reply_within: _, retry_after: _, log_every: _, backfill: _, executes: _} => () } } }
    { use baton_actors::execution::syncer::Error as T; fn f(it: &T) { match *it { T::NoReply {0: _} | T::Engine {0: _} | T::Store {0: _} | T::OtherRoot {height: _, own: _, chain: _} | T::ChangedRoot {height: _, before: _, now: _} | T::NotRolledBack {asked: _, now: _} | T::Ahead {engine: _, tip: _} | T::NoBody {left: _} | T::OtherRules {height: _, difference: _} | T::OtherParent {height: _, reason: _} => () } } }
    { use baton_actors::execution::syncer::Links as T; fn f(it: &T) { match *it { T {init_chain: _, position: _, execute: _, rollback: _, set_final: _, followed: _, trouble: _, source: _, snapshots: _, pruning: _} => () } } }
    { use baton_actors::execution::syncer::Metrics as T; fn f(it: &T) { match *it { T {height: _, final_height: _, executed: _, failures: _, backfill: _, snapshot: _} => () } } }
    { use baton_actors::execution::syncer::backfill::Cause as T; fn f(it: &T) { match *it { T {cause: _} => () } } }
    { use baton_actors::execution::syncer::backfill::Config as T; fn f(it: &T) { match *it { T {max_bytes: _, reply_within: _, first_pause: _, longest_pause: _, log_every: _} => () } } }
    { use baton_actors::execution::syncer::backfill::Metrics as T; fn f(it: &T) { match *it { T {left: _, blocks: _, failures: _} => () } } }
    { use baton_actors::execution::syncer::backfill::Source as T; fn f(it: &T) { match *it { T {fetch: _, filler: _, signer: _, sign_again: _} => () } } }
    { use baton_actors::execution::syncer::follow::Config as T; fn f(it: &T) { match *it { T {limits: _, most_unincluded: _, log_every: _, reopen_after: _, headers_only: _, trusted_proposer: _} => () } } }
    { use baton_actors::execution::syncer::follow::Links as T; fn f(it: &T) { match *it { T {applied: _, forks: _, rotation: _, hint: _, report: _} => () } } }
    { use baton_actors::execution::syncer::follow::Metrics as T; fn f(it: &T) { match *it { T {left_out: _, blocks: _, refused: _, pending: _, pending_bytes: _, highest: _, cursor: _, blocks_left: _, da_left: _, seconds_left: _, forks: _} => () } } }
    { use baton_actors::execution::syncer::follow::Refused as T; fn f(it: &T) { match *it { T {reason: _} => () } } }
    { use baton_actors::execution::syncer::follow::Source as T; fn f(it: &T) { match *it { T {source: _} => () } } }
    { use baton_actors::execution::syncer::follow::candidates::InsertOutcome as T; fn f(it: &T) { match *it { T::New {} | T::Known {} | T::Dropped {} | T::Foreign {} | T::Twin {} | T::Fork {0: _, 1: _} => () } } }
    { use baton_actors::execution::syncer::follow::candidates::Limits as T; fn f(it: &T) { match *it { T {ahead: _, bytes: _, per_height: _} => () } } }
    { use baton_actors::execution::syncer::follow::candidates::Ready as T; fn f(it: &T) { match *it { T {signed: _, hash: _, data: _, from: _, data_from: _, header_da: _, data_da: _} => () } } }
    { use baton_actors::execution::syncer::follow::catch_up::Change as T; fn f(it: &T) { match *it { T::None {} | T::Began {} | T::Done {0: _, 1: _} => () } } }
    { use baton_actors::execution::syncer::follow::catch_up::Trigger as T; fn f(it: &T) { match *it { T::Now {} | T::Meanwhile {} => () } } }
    { use baton_actors::execution::syncer::follow::forced::Config as T; fn f(it: &T) { match *it { T {namespace: _, max_tx_bytes: _, reply_within: _} => () } } }
    { use baton_actors::execution::syncer::follow::forced::Links as T; fn f(it: &T) { match *it { T {get: _, filter: _, left_out: _} => () } } }
    { use baton_actors::execution::syncer::pruning::Links as T; fn f(it: &T) { match *it { T {keep: _, filler: _, queue: _, engine: _, snapshots: _, needs_snapshot: _} => () } } }
    { use baton_actors::execution::syncer::rules::Wrong as T; fn f(it: &T) { match *it { T::Invalid {0: _} | T::Chain {0: _} | T::Proposer {0: _} | T::Height {0: _} => () } } }
    { use baton_actors::execution::syncer::snapshots::Config as T; fn f(it: &T) { match *it { T {min_gain: _, reply_within: _, look_every: _, attempts: _, together: _} => () } } }
    { use baton_actors::execution::syncer::snapshots::Metrics as T; fn f(it: &T) { match *it { T {left: _, taken: _, refused: _} => () } } }
    { use baton_actors::execution::syncer::snapshots::Source as T; fn f(it: &T) { match *it { T {config: _, find: _, fetch: _, import: _, report: _, snapshots: _, completion: _} => () } } }
    { use baton_actors::following::da_retriever::Config as T; fn f(it: &T) { match *it { T {chain_id: _, proposer: _, header_namespace: _, data_namespace: _, from: _, max_blob: _, in_flight: _, together: _, da_block_time: _, reply_within: _, taken_within: _} => () } } }
    { use baton_actors::following::da_retriever::Kind as T; fn f(it: &T) { match *it { T {kind: _} => () } } }
    { use baton_actors::following::da_retriever::Links as T; fn f(it: &T) { match *it { T {get: _, head: _, announced: _, offer: _, state: _} => () } } }
    { use baton_actors::following::da_retriever::Metrics as T; fn f(it: &T) { match *it { T {next: _, head: _, heights: _, blobs: _, failures: _, rereads: _, hints: _} => () } } }
    { use baton_actors::following::da_retriever::decode::Found as T; fn f(it: &T) { match *it { T::Piece {0: _} | T::Foreign {0: _} => () } } }
    { use baton_actors::following::health_observer::Links as T; fn f(it: &T) { match *it { T {integrity_stop: _} => () } } }
    { use baton_actors::following::p2p::Config as T; fn f(it: &T) { match *it { T {id: _, seeds: _, blocked: _, signer: _, peers: _, range: _, max_fetches: _, tail: _, judge_within: _, remember: _, wanted_peers: _, discover_every: _, meet_every: _, snapshots: _} => () } } }
    { use baton_actors::following::p2p::Links as T; fn f(it: &T) { match *it { T {gossiped: _, peers: _, members: _} => () } } }
    { use baton_actors::following::p2p::Metrics as T; fn f(it: &T) { match *it { T {peers: _, serving: _, banned: _, bans: _, gossip: _, judging: _, published: _, too_large: _, published_height: _, served: _, refused: _, asked: _, fetched: _, fetches: _, overloaded: _, forks: _} => () } } }
    { use baton_actors::following::p2p::Parts as T; fn f(it: &T) { match *it { T {network: _, events: _} => () } } }
    { use baton_actors::following::p2p::answers::Expected as T; fn f(it: &T) { match *it { T {chain_id: _, now: _} => () } } }
    { use baton_actors::following::p2p::answers::Wrong as T; fn f(it: &T) { match *it { T::TooMany {found: _, asked: _} | T::Status {} | T::Malformed {0: _} | T::Height {found: _, expected: _} | T::Chain {0: _} | T::Hash {found: _, expected: _} | T::Invalid {0: _} => () } } }
    { use baton_actors::following::p2p::intake::Stopped as T; fn f(it: &T) { match *it { T::Copy {} | T::Early {} | T::Refused {0: _} | T::Forged {0: _} => () } } }
    { use baton_actors::following::p2p::judge::Judgement as T; fn f(it: &T) { match *it { T::Verdict {0: _} | T::TooEarly {} | T::Fork {height: _, one: _, other: _} => () } } }
    { use baton_actors::following::p2p::metrics::Gossip as T; fn f(it: &T) { match *it { T {service: _, verdict: _} => () } } }
    { use baton_actors::following::p2p::metrics::Question as T; fn f(it: &T) { match *it { T {service: _, outcome: _} => () } } }
    { use baton_actors::following::p2p::metrics::ServiceLabel as T; fn f(it: &T) { match *it { T {service: _} => () } } }
    { use baton_actors::following::p2p::network::AskFailure as T; fn f(it: &T) { match *it { T::Unsupported {} | T::Closed {} | T::Timeout {} | T::Malformed {0: _} => () } } }
    { use baton_actors::following::p2p::network::AskId as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_actors::following::p2p::network::Command as T; fn f(it: &T) { match *it { T::Publish {0: _} | T::Subscribe {0: _} | T::Judge {token: _, verdict: _} | T::Ask {id: _, peer: _, service: _, request: _} | T::Answer {token: _, answer: _} | T::AskSnapshot {id: _, peer: _, request: _} | T::AnswerSnapshot {token: _, answer: _} | T::Dial {peer: _, addresses: _} | T::Ban {0: _} | T::Close {0: _} | T::Unban {0: _} | T::Discover {} => () } } }
    { use baton_actors::following::p2p::network::Event as T; fn f(it: &T) { match *it { T::Listening {0: _} | T::NotListening {0: _} | T::Connected {peer: _, address: _, outbound: _} | T::Disconnected {0: _} | T::Identified {peer: _, agent: _, addresses: _, serves: _} | T::Subscribed {peer: _, service: _, on: _} | T::DialFailed {peer: _, reason: _} | T::Discovered {peer: _} | T::Gossip {token: _, peer: _, publisher: _, service: _, data: _} | T::Asked {token: _, peer: _, service: _, request: _} | T::Answered {id: _, outcome: _, took: _} | T::SnapshotAsked {token: _, peer: _, request: _} | T::SnapshotAnswered {id: _, outcome: _} => () } } }
    { use baton_actors::following::p2p::network::Overloaded as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_actors::following::p2p::network::Token as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_actors::following::p2p::peers::Config as T; fn f(it: &T) { match *it { T {ban_for: _, longest_ban: _, max_bans: _, messages_per_second: _, burst: _, forged_per_second: _, forged_burst: _, asks_per_peer: _, questions_per_second: _} => () } } }
    { use baton_actors::following::p2p::peers::Consequence as T; fn f(it: &T) { match *it { T::None {} | T::Banned {length: _, freed: _} => () } } }
    { use baton_actors::following::p2p::peers::PeerBehaviour as T; fn f(it: &T) { match *it { T::Gossiped {0: _} | T::TooMuch {} | T::Served {bytes: _, took: _} | T::Told {} | T::HadNothing {} | T::Silent {} | T::Lied {} => () } } }
    { use baton_actors::following::p2p::range::Config as T; fn f(it: &T) { match *it { T {piece: _, window: _, slow_after: _, answer_within: _, tries: _, end_after: _, max_bytes: _} => () } } }
    { use baton_actors::following::p2p::range::Question as T; fn f(it: &T) { match *it { T {id: _, peer: _, from: _, amount: _} => () } } }
    { use baton_actors::following::p2p::snapshots::Config as T; fn f(it: &T) { match *it { T {bytes_per_second: _, reads: _, reads_of_one: _, answer_within: _, search_for: _} => () } } }
    { use baton_actors::following::p2p::snapshots::ServedSnapshots as T; fn f(it: &T) { match *it { T {snapshots: _, completion: _} => () } } }
    { use baton_actors::following::peer_sync::Config as T; fn f(it: &T) { match *it { T {count: _, pause: _, reply_within: _, taken_within: _} => () } } }
    { use baton_actors::following::peer_sync::Links as T; fn f(it: &T) { match *it { T {head: _, headers: _, data: _, check: _, offer: _, report: _, hint: _} => () } } }
    { use baton_actors::following::peer_sync::Metrics as T; fn f(it: &T) { match *it { T {highest: _, headers: _, data: _, failures: _, wrong: _} => () } } }
    { use baton_actors::key::KeyFailure as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_actors::key::Urgency as T; fn f(it: &T) { match *it { T::Header {} | T::Background {} => () } } }
    { use baton_actors::leadership::supervisor::ByCause as T; fn f(it: &T) { match *it { T {cause: _} => () } } }
    { use baton_actors::leadership::supervisor::ByMember as T; fn f(it: &T) { match *it { T {member: _} => () } } }
    { use baton_actors::leadership::supervisor::ByOutcome as T; fn f(it: &T) { match *it { T {why: _, outcome: _} => () } } }
    { use baton_actors::leadership::supervisor::ByPart as T; fn f(it: &T) { match *it { T {part: _} => () } } }
    { use baton_actors::leadership::supervisor::ByStage as T; fn f(it: &T) { match *it { T {stage: _, cause: _} => () } } }
    { use baton_actors::leadership::supervisor::Check as T; fn f(it: &T) { match *it { T::Connections {} | T::Da {} | T::Deadline {} | _ => () } } }
    { use baton_actors::leadership::supervisor::Checked as T; fn f(it: &T) { match *it { T {check: _, reasons: _, ..} => () } } }
    { use baton_actors::leadership::supervisor::ClusterLinks as T; fn f(it: &T) { match *it { T {tell: _, campaign: _, stand: _, heartbeats: _, transfer: _, ask_da: _} => () } } }
    { use baton_actors::leadership::supervisor::Config as T; fn f(it: &T) { match *it { T {look_after: _, times: _, witness: _, begins_after: _, rpc: _, intake: _, settings: _, disk_limit: _, stalled_after: _, da_limit: _, da_every: _, hand_over_within: _, stop_within: _, reply_within: _} => () } } }
    { use baton_actors::leadership::supervisor::Links as T; fn f(it: &T) { match *it { T {integrity_stop: _, cluster: _, signer_view: _, audit: _} => () } } }
    { use baton_actors::leadership::supervisor::Metrics as T; fn f(it: &T) { match *it { T {producing: _, leader: _, caretaker: _, silent: _, paused: _, term: _, leadership_changes: _, transitions: _, stages: _, grants: _, stops: _, slow_stops: _, ineligible: _, rules_differ: _, abdications: _, hand_overs: _, da_questions: _, heard: _} => () } } }
    { use baton_actors::leadership::supervisor::Sources as T; fn f(it: &T) { match *it { T {member: _, boot: _, command_version: _, reader: _, busy_for: _, now: _} => () } } }
    { use baton_actors::leadership::supervisor::Takeover as T; fn f(it: &T) { match *it { T::Missing {after: _, tip: _} | T::Different {height: _, expected: _, stored: _} | T::Unreadable {0: _, 1: _} => () } } }
    { use baton_actors::leadership::supervisor::election::Action as T; fn f(it: &T) { match *it { T::Campaign {0: _} | T::Stand {} => () } } }
    { use baton_actors::leadership::supervisor::election::View as T; fn f(it: &T) { match *it { T {now: _, peers: _, eligible: _, closing: _, role: _, position: _} => () } } }
    { use baton_actors::leadership::supervisor::eligibility_log::EligibilityChange as T; fn f(it: &T) { match *it { T::Unfit {by_itself: _} | T::Fit {} => () } } }
    { use baton_actors::leadership::supervisor::handoff::Abort as T; fn f(it: &T) { match *it { T::NotLeading {0: _} | T::Target {name: _, reason: _} | T::TimedOut {0: _} | T::Undecided {} | T::Raft {0: _} => () } } }
    { use baton_actors::leadership::supervisor::handoff::Action as T; fn f(it: &T) { match *it { T::Close {} | T::Transfer {term: _, to: _} | T::End {0: _} => () } } }
    { use baton_actors::leadership::supervisor::handoff::HandOffCause as T; fn f(it: &T) { match *it { T::Operator {} | T::Shutdown {} | T::Unfit {} | T::Da {} => () } } }
    { use baton_actors::leadership::supervisor::handoff::HandOffMachine as T; fn f(it: &T) { match *it { T {to: _, name: _, term: _, why: _, ..} => () } } }
    { use baton_actors::leadership::supervisor::handoff::View as T; fn f(it: &T) { match *it { T {now: _, leads: _, producing: _, position: _, target: _} => () } } }
    { use baton_actors::leadership::supervisor::peers::Position as T; fn f(it: &T) { match *it { T {last_log: _, tip: _} => () } } }
    { use baton_actors::leadership::supervisor::peers::Times as T; fn f(it: &T) { match *it { T {heartbeat: _, election_min: _, election_max: _} => () } } }
    { use baton_actors::leadership::supervisor::peers::Unfit as T; fn f(it: &T) { match *it { T::NotVoter {} | T::Leads {} | T::Witness {} | T::Unreachable {} | T::Closing {} | T::Settings {} | T::Cooling {} | T::NoDa {} | T::SameDa {} | T::Reported {0: _} => () } } }
    { use baton_actors::leadership::supervisor::plan::Action as T; fn f(it: &T) { match *it { T::StartProducers {0: _} | T::StopProducers {0: _} => () } } }
    { use baton_actors::leadership::supervisor::plan::Halt as T; fn f(it: &T) { match *it { T::NotLeader {} | T::Closing {} | T::Trouble {part: _, trouble: _} | T::Paused {0: _} | T::HandingOver {0: _} | T::GivenAway {0: _} | T::Stopping {} | T::TermNotApplied {0: _} | T::Behind {executed: _, tip: _} | T::TermOver {granted: _, now: _} => () } } }
    { use baton_actors::leadership::supervisor::plan::Part as T; fn f(it: &T) { match *it { T::Raft {} | T::Engine {} | T::Execution {} | T::Disk {} | T::Storage {} | T::Bodies {} | T::Takeover {} | T::Signer {} | T::Guard {} | T::Key {} | T::Progress {} | T::Settings {} | T::Rules {} | T::Witness {} | T::Vote {} => () } } }
    { use baton_actors::leadership::supervisor::timeline::Cause as T; fn f(it: &T) { match *it { T::Start {} | T::HandOff {} | T::Silent {} | T::Lost {} => () } } }
    { use baton_actors::leadership::supervisor::timeline::Ended as T; fn f(it: &T) { match *it { T {stage: _, term: _, cause: _, took: _} => () } } }
    { use baton_actors::leadership::supervisor::timeline::Stage as T; fn f(it: &T) { match *it { T::Detected {} | T::Elected {} | T::Granted {} | T::FirstBlock {} => () } } }
    { use baton_actors::leadership::supervisor::watchdog::PauseInputs as T; fn f(it: &T) { match *it { T {leads: _, hangs: _, stalls: _, transfer_is_vain: _, others_can: _, misses_somebody: _, tip: _} => () } } }
    { use baton_actors::leadership::supervisor::watchdog::Stuck as T; fn f(it: &T) { match *it { T::Disk {0: _} | T::Blocks {0: _} => () } } }
    { use baton_actors::leadership::timekeeper::Links as T; fn f(it: &T) { match *it { T {read_clocks: _, da_head: _, health: _, ..} => () } } }
    { use baton_actors::leadership::timekeeper::Metrics as T; fn f(it: &T) { match *it { T {chain_offset: _, held_back: _, alarms: _} => () } } }
    { use baton_actors::leadership::tip_verifier::Metrics as T; fn f(it: &T) { match *it { T {confirmed: _, forked: _} => () } } }
    { use baton_actors::leadership::tip_verifier::Setup as T; fn f(it: &T) { match *it { T {waits_for_da: _, trusted_tip: _, metrics: _, forks: _, audit: _, ..} => () } } }
    { use baton_actors::production::executor::Config as T; fn f(it: &T) { match *it { T {block_time: _, lazy: _, lazy_interval: _, max_bytes: _, max_da_backlog: _, max_da_bytes: _, reply_within: _, retry_after: _, record_signature_after: _, signs_ahead: _, max_unsigned: _, rising_seconds: _} => () } } }
    { use baton_actors::production::executor::Error as T; fn f(it: &T) { match *it { T::NoReply {callee: _, source: _} | T::SequencerBehind {0: _} | T::EngineNotLevel {engine: _, tip: _} | T::Engine {0: _} | T::Propose {0: _} | T::Store {0: _} | T::ForcedInclusion {0: _} | T::MissingKey {0: _} => () } } }
    { use baton_actors::production::executor::Inbox as T; fn f(it: &T) { match *it { T {next: _, read: _, every: _} => () } } }
    { use baton_actors::production::executor::Links as T; fn f(it: &T) { match *it { T {next_batch: _, await_txs: _, drop_txs: _, hold_txs: _, filter: _, build: _, position: _, next_proposer: _, execute: _, settle: _, propose: _, record: _, note_signed: _, check_guard: _, sign: _, sign_again: _, signer_view: _, production: _, integrity_stop: _, publish: _, inbox: _} => () } } }
    { use baton_actors::production::executor::Metrics as T; fn f(it: &T) { match *it { T {last_height: _, last_txs: _, last_bytes: _, blocks: _, txs: _, txs_per_block: _, operations: _, commit: _, execution: _, signing: _, unknown: _, failures: _} => () } } }
    { use baton_actors::production::executor::Operation as T; fn f(it: &T) { match *it { T {operation: _} => () } } }
    { use baton_actors::production::executor::Publish as T; fn f(it: &T) { match *it { T {block: _, tail: _} => () } } }
    { use baton_actors::production::executor::build::Filtered as T; fn f(it: &T) { match *it { T {take: _, hold: _, remove: _, forced: _, forced_out: _} => () } } }
    { use baton_actors::production::inbox::Config as T; fn f(it: &T) { match *it { T {namespace: _, max_tx_bytes: _, max_bytes: _, max_txs: _, da_block_time: _, reply_within: _} => () } } }
    { use baton_actors::production::inbox::Links as T; fn f(it: &T) { match *it { T {get: _, head: _} => () } } }
    { use baton_actors::production::inbox::Metrics as T; fn f(it: &T) { match *it { T {position: _, next: _, head: _, waiting: _, waiting_bytes: _, skipped: _, failures: _, behind: _, grace_used: _} => () } } }
    { use baton_actors::production::reaper::Config as T; fn f(it: &T) { match *it { T {interval: _, longest_pause: _, reply_within: _, max_bytes: _} => () } } }
    { use baton_actors::production::reaper::Links as T; fn f(it: &T) { match *it { T {pending_txs: _, submit_txs: _} => () } } }
    { use baton_actors::production::reaper::Metrics as T; fn f(it: &T) { match *it { T {moved: _, failures: _} => () } } }
    { use baton_actors::production::relay::Config as T; fn f(it: &T) { match *it { T {within: _, max_posts: _, max_bytes: _} => () } } }
    { use baton_actors::production::relay::Links as T; fn f(it: &T) { match *it { T {send: _, pool: _, post_each: _, find: _, check_queued: _, count_local: _} => () } } }
    { use baton_actors::production::relay::Metrics as T; fn f(it: &T) { match *it { T {waiting: _, retries: _, timeouts: _} => () } } }
    { use baton_actors::production::sequencer::Config as T; fn f(it: &T) { match *it { T {max_txs: _, max_bytes: _, max_tx_bytes: _, replay_window: _, max_waiting: _, longest_wait: _, awaits_cluster: _, forward: _, acknowledge: _, quorum_within: _} => () } } }
    { use baton_actors::production::sequencer::Links as T; fn f(it: &T) { match *it { T {forward: _, log: _, pool: _} => () } } }
    { use baton_actors::production::sequencer::Metrics as T; fn f(it: &T) { match *it { T {txs: _, bytes: _, oldest: _, waiting: _, window_blocks: _, accepted: _, duplicates: _, refused_full: _, refused_old: _, dropped: _, to_forward: _, forwarded: _, sent_again: _, forward_failures: _, taken_over: _, take_over_failures: _} => () } } }
    { use baton_actors::production::sequencer::forward::Batch as T; fn f(it: &T) { match *it { T {leader: _, repeated: _, txs: _, ..} => () } } }
    { use baton_actors::production::sequencer::forward::Config as T; fn f(it: &T) { match *it { T {max_txs: _, max_bytes: _, reply_within: _, again_after: _, first_pause: _, longest_pause: _} => () } } }
    { use baton_actors::production::sequencer::forward::Next as T; fn f(it: &T) { match *it { T::Send {0: _} | T::Wait {0: _} | T::Idle {} => () } } }
    { use baton_actors::production::sequencer::metrics::Cause as T; fn f(it: &T) { match *it { T {cause: _} => () } } }
    { use baton_actors::retention::history::Config as T; fn f(it: &T) { match *it { T {keep_blocks: _, signer: _} => () } } }
    { use baton_actors::retention::history::EngineLinks as T; fn f(it: &T) { match *it { T {get: _, store: _} => () } } }
    { use baton_actors::retention::history::Links as T; fn f(it: &T) { match *it { T {engine: _, fetch: _, report: _, integrity_stop: _} => () } } }
    { use baton_actors::retention::history::Metrics as T; fn f(it: &T) { match *it { T {first: _, left: _, blocks: _, failures: _} => () } } }
    { use baton_actors::signing::key_tracker::Config as T; fn f(it: &T) { match *it { T {reply_within: _, usable_from: _, stored: _} => () } } }
    { use baton_actors::signing::key_tracker::Links as T; fn f(it: &T) { match *it { T {signer_view: _, next_proposer: _, survey: _} => () } } }
    { use baton_actors::signing::signature_tracker::Config as T; fn f(it: &T) { match *it { T {interval: _, reply_within: _} => () } } }
    { use baton_actors::signing::signature_tracker::Links as T; fn f(it: &T) { match *it { T {note_signed: _, integrity_stop: _} => () } } }
    { use baton_actors::signing::signer::Config as T; fn f(it: &T) { match *it { T {chain: _, initial_height: _} => () } } }
    { use baton_actors::signing::signer::Metrics as T; fn f(it: &T) { match *it { T {signed: _, refused: _, refusing: _, guard_write: _, external: _, external_failures: _, unavailable_keys: _} => () } } }
    { use baton_actors::signing::signer::Parts as T; fn f(it: &T) { match *it { T {key: _, other_keys: _, guard: _, audit: _, now: _, metrics: _} => () } } }
    { use baton_actors::signing::signer::access::Facts as T; fn f(it: &T) { match *it { T {mode: _, owner: _, group: _, read_only: _, in_memory: _} => () } } }
    { use baton_actors::signing::signer::access::Process as T; fn f(it: &T) { match *it { T {user: _, groups: _} => () } } }
    { use baton_actors::signing::signer::access::Verdict as T; fn f(it: &T) { match *it { T::Private {} | T::Narrow {} | T::Open {} | T::Foreign {} => () } } }
    { use baton_actors::signing::signer::audit::AuditIo as T; fn f(it: &T) { match *it { T {path: _, reason: _} => () } } }
    { use baton_actors::signing::signer::audit::Event as T; fn f(it: &T) { match *it { T::Signed {height: _, hash: _, term: _} | T::SignedAgain {height: _, hash: _} | T::Refused {what: _, height: _, hash: _, reason: _} | T::Noted {height: _, hash: _} | T::GuardCreated {height: _} | T::GuardSet {height: _, hash: _, before: _} | T::KeyImported {address: _} | T::KeyAdded {address: _} | T::KeyRetired {address: _} | T::KeyExported {address: _} => () } } }
    { use baton_actors::signing::signer::audit::Line as T; fn f(it: &T) { match *it { T {time: _, event: _} => () } } }
    { use baton_actors::signing::signer::files::FileError as T; fn f(it: &T) { match *it { T::Missing {path: _} | T::Exists {path: _} | T::NotAFile {path: _} | T::Permissions {path: _, mode: _, remedy: _} | T::Owner {path: _, mode: _, owner: _, user: _, remedy: _} | T::TooLarge {path: _, limit: _} | T::Io {action: _, path: _, source: _} => () } } }
    { use baton_actors::signing::signer::files::Overwrite as T; fn f(it: &T) { match *it { T::Refuse {} | T::Replace {} => () } } }
    { use baton_actors::signing::signer::guard::Decision as T; fn f(it: &T) { match *it { T::Guard {0: _} | T::Sign {} | T::AlreadySigned {0: _} | T::Refuse {0: _} => () } } }
    { use baton_actors::signing::signer::guard::GuardIo as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_actors::signing::signer::guard::Progress as T; fn f(it: &T) { match *it { T {last_block: _, last_signed: _} => () } } }
    { use baton_actors::signing::signer::guard::Refusal as T; fn f(it: &T) { match *it { T::Missing {0: _} | T::Damaged {0: _} | T::Newer {0: _} | T::OtherChain {guarded: _, chain: _} | T::Older {guarded: _, signed: _} | T::Contradiction {height: _, guarded: _, signed: _} | T::Ahead {guarded: _, last_block: _} | T::LongChainId {0: _} => () } } }
    { use baton_actors::signing::signer::key_file::Kdf as T; fn f(it: &T) { match *it { T {time: _, memory_kib: _, lanes: _} => () } } }
    { use baton_actors::signing::signer::key_file::KeyFileError as T; fn f(it: &T) { match *it { T::File {0: _} | T::Passphrase {0: _} | T::EmptyPassphrase {} | T::LongPassphrase {} | T::Damaged {path: _, reason: _} | T::NoSalt {path: _} | T::WrongPassphrase {path: _} | T::Kdf {0: _} => () } } }
    { use baton_actors::signing::signer::slot::ChainId as T; fn f(it: &T) { match *it { T {name: _, genesis: _} => () } } }
    { use baton_actors::signing::signer::slot::Record as T; fn f(it: &T) { match *it { T {sequence: _, chain: _, height: _, hash: _, term: _, signature: _} => () } } }
    { use baton_actors::signing::signer::slot::Slots as T; fn f(it: &T) { match *it { T::Missing {} | T::Present {0: _} => () } } }
    { use baton_actors::signing::signer::slot::Verdict as T; fn f(it: &T) { match *it { T::Missing {} | T::Rules {record: _, torn: _} | T::Newer {0: _} | T::Damaged {0: _} => () } } }
    { use baton_actors::support::journal::Event as T; fn f(it: &T) { match *it { T::Block {height: _, hash: _, term: _, index: _} | T::Unrecorded {from: _, to: _} | T::Leadership {term: _, leader: _, cause: _} | T::Members {version: _, joint: _, voters: _, learners: _} | T::Command {command: _, principal: _, via: _, requester: _, outcome: _} | T::HandshakeRefused {address: _, name: _, cause: _, reason: _} | T::Fork {height: _, reason: _} => () } } }
    { use baton_actors::support::journal::GetRecent as T; fn f(it: &T) { match *it { T {seen: _} => () } } }
    { use baton_actors::support::journal::Leadership as T; fn f(it: &T) { match *it { T {term: _, leader: _, since: _, before: _, cause: _, takeover: _} => () } } }
    { use baton_actors::support::journal::Line as T; fn f(it: &T) { match *it { T {time: _, event: _} => () } } }
    { use baton_actors::support::journal::Lists as T; fn f(it: &T) { match *it { T {events: _, submissions: _} => () } } }
    { use baton_actors::support::journal::Metrics as T; fn f(it: &T) { match *it { T {lines: _, failed: _, filled: _} => () } } }
    { use baton_actors::support::journal::Posted as T; fn f(it: &T) { match *it { T {by: _, submission: _, attempts: _} => () } } }
    { use baton_actors::support::journal::RecentView as T; fn f(it: &T) { match *it { T {version: _, leadership: _, lists: _} => () } } }
    { use baton_actors::support::journal::Takeover as T; fn f(it: &T) { match *it { T {term: _, height: _, time: _, gap_ms: _} => () } } }
    { use baton_actors::support::record_file::Rotation as T; fn f(it: &T) { match *it { T {max_bytes: _, keep: _} => () } } }
    { use baton_actors::support::tally::Tally as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_actors::vote_store::Stored as T; fn f(it: &T) { match *it { T {value: _, version: _, uid: _} => () } } }
    { use baton_actors::vote_store::ThirdVote as T; fn f(it: &T) { match *it { T {address: _, stores: _} => () } } }
    { use baton_actors::vote_store::VoteStoreError as T; fn f(it: &T) { match *it { T::Conflict {} | T::Unavailable {0: _} | T::Denied {0: _} | T::Invalid {0: _} => () } } }
    { use baton_benches::Timings as T; fn f(it: &T) { match *it { T {blocks: _, production: _, commit: _, execution: _, signing: _} => () } } }
    { use baton_benches::node::Pace as T; fn f(it: &T) { match *it { T {lazy: _, max_txs: _} => () } } }
    { use baton_benches::node::StoreKind as T; fn f(it: &T) { match *it { T::Memory {} | T::Disk {} => () } } }
    { use baton_celestia::endpoint::Error as T; fn f(it: &T) { match *it { T::Address {} | T::Token {} => () } } }
    { use baton_celestia::funds::Account as T; fn f(it: &T) { match *it { T {number: _, sequence: _, height: _} => () } } }
    { use baton_celestia::funds::Funds as T; fn f(it: &T) { match *it { T {utia: _, expires: _} => () } } }
    { use baton_celestia::poster::Config as T; fn f(it: &T) { match *it { T {targets: _, options: _, granter: _, block_time: _} => () } } }
    { use baton_celestia::proto::AccountInfoRequest as T; fn f(it: &T) { match *it { T {address: _} => () } } }
    { use baton_celestia::proto::AccountInfoResponse as T; fn f(it: &T) { match *it { T {info: _} => () } } }
    { use baton_celestia::proto::AllowanceRequest as T; fn f(it: &T) { match *it { T {granter: _, grantee: _} => () } } }
    { use baton_celestia::proto::AllowanceResponse as T; fn f(it: &T) { match *it { T {grant: _} => () } } }
    { use baton_celestia::proto::AllowedMsgAllowance as T; fn f(it: &T) { match *it { T {allowance: _, allowed_messages: _} => () } } }
    { use baton_celestia::proto::Any as T; fn f(it: &T) { match *it { T {type_url: _, value: _} => () } } }
    { use baton_celestia::proto::AuthInfo as T; fn f(it: &T) { match *it { T {signer_infos: _, fee: _} => () } } }
    { use baton_celestia::proto::BalanceRequest as T; fn f(it: &T) { match *it { T {address: _, denom: _} => () } } }
    { use baton_celestia::proto::BalanceResponse as T; fn f(it: &T) { match *it { T {balance: _} => () } } }
    { use baton_celestia::proto::BaseAccount as T; fn f(it: &T) { match *it { T {account_number: _, sequence: _} => () } } }
    { use baton_celestia::proto::BasicAllowance as T; fn f(it: &T) { match *it { T {spend_limit: _, expiration: _} => () } } }
    { use baton_celestia::proto::BlobProto as T; fn f(it: &T) { match *it { T {namespace_id: _, data: _, share_version: _, namespace_version: _} => () } } }
    { use baton_celestia::proto::BlobTx as T; fn f(it: &T) { match *it { T {tx: _, blobs: _, type_id: _} => () } } }
    { use baton_celestia::proto::BroadcastRequest as T; fn f(it: &T) { match *it { T {tx_bytes: _, mode: _} => () } } }
    { use baton_celestia::proto::BroadcastResponse as T; fn f(it: &T) { match *it { T {tx_response: _} => () } } }
    { use baton_celestia::proto::Coin as T; fn f(it: &T) { match *it { T {denom: _, amount: _} => () } } }
    { use baton_celestia::proto::Fee as T; fn f(it: &T) { match *it { T {amount: _, gas_limit: _, granter: _} => () } } }
    { use baton_celestia::proto::GasPriceRequest as T; fn f(it: &T) { match *it { T {tx_priority: _} => () } } }
    { use baton_celestia::proto::GasPriceResponse as T; fn f(it: &T) { match *it { T {estimated_gas_price: _} => () } } }
    { use baton_celestia::proto::Grant as T; fn f(it: &T) { match *it { T {allowance: _} => () } } }
    { use baton_celestia::proto::ModeInfo as T; fn f(it: &T) { match *it { T {single: _} => () } } }
    { use baton_celestia::proto::MsgPayForBlobs as T; fn f(it: &T) { match *it { T {signer: _, namespaces: _, blob_sizes: _, share_commitments: _, share_versions: _} => () } } }
    { use baton_celestia::proto::NodeInfo as T; fn f(it: &T) { match *it { T {network: _} => () } } }
    { use baton_celestia::proto::NodeInfoResponse as T; fn f(it: &T) { match *it { T {info: _} => () } } }
    { use baton_celestia::proto::PeriodicAllowance as T; fn f(it: &T) { match *it { T {basic: _} => () } } }
    { use baton_celestia::proto::PubKey as T; fn f(it: &T) { match *it { T {key: _} => () } } }
    { use baton_celestia::proto::SignDoc as T; fn f(it: &T) { match *it { T {body: _, auth_info: _, chain_id: _, account_number: _} => () } } }
    { use baton_celestia::proto::SignerInfo as T; fn f(it: &T) { match *it { T {public_key: _, mode_info: _, sequence: _} => () } } }
    { use baton_celestia::proto::SingleMode as T; fn f(it: &T) { match *it { T {mode: _} => () } } }
    { use baton_celestia::proto::Timestamp as T; fn f(it: &T) { match *it { T {seconds: _} => () } } }
    { use baton_celestia::proto::TxBody as T; fn f(it: &T) { match *it { T {messages: _, timeout_height: _} => () } } }
    { use baton_celestia::proto::TxRaw as T; fn f(it: &T) { match *it { T {body: _, auth_info: _, signatures: _} => () } } }
    { use baton_celestia::proto::TxResponse as T; fn f(it: &T) { match *it { T {codespace: _, code: _, raw_log: _} => () } } }
    { use baton_celestia::proto::TxStatusRequest as T; fn f(it: &T) { match *it { T {tx_id: _} => () } } }
    { use baton_celestia::proto::TxStatusResponse as T; fn f(it: &T) { match *it { T {height: _, execution_code: _, error: _, status: _} => () } } }
    { use baton_celestia::tx::Decoded as T; fn f(it: &T) { match *it { T {signer: _, terms: _, hash: _, blobs: _, ..} => () } } }
    { use baton_celestia::tx::Error as T; fn f(it: &T) { match *it { T::Protobuf {0: _} | T::Expected {0: _} => () } } }
    { use baton_celestia::tx::Signed as T; fn f(it: &T) { match *it { T {terms: _, hash: _, bytes: _} => () } } }
    { use baton_celestia::tx::Terms as T; fn f(it: &T) { match *it { T {sequence: _, gas: _, fee_utia: _, granter: _, timeout_height: _} => () } } }
    { use baton_core::signer_service::args::InitArgs as T; fn f(it: &T) { match *it { T {chain_id: _, signer_from: _, height: _, insecure_fast_kdf: _, node: _} => () } } }
    { use baton_core::signer_service::args::ServeArgs as T; fn f(it: &T) { match *it { T {listen: _, allow: _, tls_ca: _, tls_cert: _, tls_key: _, metrics_listen: _, node: _} => () } } }
    { use baton_core::signer_service::args::SignerArgs as T; fn f(it: &T) { match *it { T {command: _, serve: _} => () } } }
    { use baton_core::signer_service::args::SignerCommand as T; fn f(it: &T) { match *it { T::Init {0: _} | T::Guard {0: _} | T::SetGuard {height: _, yes: _, node: _} => () } } }
    { use baton_eth_rpc::CallLimits as T; fn f(it: &T) { match *it { T {timeout: _, memory_bytes: _, trace_bytes: _} => () } } }
    { use baton_eth_rpc::Config as T; fn f(it: &T) { match *it { T {call_gas: _, execution: _, log_blocks: _, logs: _, request_bytes: _, batch: _, answer_bytes: _, result_bytes: _, sockets: _, origins: _, hosts: _, history: _, namespaces: _, clients: _, reads: _} => () } } }
    { use baton_eth_rpc::Server as T; fn f(it: &T) { match *it { T::Embedded {0: _} | T::External {0: _} => () } } }
    { use baton_eth_rpc::Submission as T; fn f(it: &T) { match *it { T::Queue {} | T::Forward {0: _} => () } } }
    { use baton_eth_rpc::address_index::Scope as T; fn f(it: &T) { match *it { T::Transactions {} | T::Calls {} => () } } }
    { use baton_eth_rpc::clients::ClientLimits as T; fn f(it: &T) { match *it { T {rate: _, concurrency: _, exempt: _, proxies: _, proxy_header: _} => () } } }
    { use baton_eth_rpc::error::RpcError as T; fn f(it: &T) { match *it { T {code: _, message: _, data: _} => () } } }
    { use baton_eth_rpc::forward::NoAnswer as T; fn f(it: &T) { match *it { T::NotSent {0: _} | T::Lost {0: _} => () } } }
    { use baton_eth_rpc::history::Config as T; fn f(it: &T) { match *it { T {search_timeout: _, filters_per_client: _, strict_lookups: _, keep_blocks: _, keep_states: _, address_index: _} => () } } }
    { use baton_evm::Config as T; fn f(it: &T) { match *it { T {keep_states: _} => () } } }
    { use baton_evm::EvmHandle as T; fn f(it: &T) { match *it { T {chain: _, senders: _, pool: _, head: _, clock: _, code: _, ..} => () } } }
    { use baton_evm::GenesisError as T; fn f(it: &T) { match *it { T::Malformed {0: _} | T::Refused {field: _, rule: _} | T::Invalid {field: _, rule: _} | T::Ambiguous {field: _, cause: _, geth: _, legacy: _} => () } } }
    { use baton_evm::OpenError as T; fn f(it: &T) { match *it { T::Store {0: _} | T::OtherChain {0: _} | T::Rules {0: _} => () } } }
    { use baton_evm::WrongRules as T; fn f(it: &T) { match *it { T::Above {0: _} | T::Extension {0: _} | T::Unknown {} => () } } }
    { use baton_evm::block::ExecutionOutput as T; fn f(it: &T) { match *it { T {skipped: _, receipts: _, changes: _, codes: _, ..} => () } } }
    { use baton_evm::build::Builder as T; fn f(it: &T) { match *it { T {chain: _, backend: _, state: _, batch: _} => () } } }
    { use baton_evm::chain::ImportedAccounts as T; fn f(it: &T) { match *it { T {accounts: _, ignored: _} => () } } }
    { use baton_evm::chain::Reading as T; fn f(it: &T) { match *it { T {chain: _, warnings: _} => () } } }
    { use baton_evm::chain::extensions::Extensions as T; fn f(it: &T) { match *it { T {from: _, initial_base_fee: _, base_fee_sink: _, base_fee_params: _, contract_size_limit: _, deploy_allowlist: _, mint_admin: _, proposer_control: _, strict_precompiles: _, ev_reth_05_batches: _, fee_rules: _} => () } } }
    { use baton_evm::chain::extensions::Rule as T; fn f(it: &T) { match *it { T {key: _, value: _, from: _} => () } } }
    { use baton_evm::chain::extensions::Scheduled as T; fn f(it: &T<()>) { match *it { T {from: _, value: _} => () } } }
    { use baton_evm::database::ReadError as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_evm::envelope::Envelope as T; fn f(it: &T) { match *it { T::Ethereum {0: _} | T::Batch {0: _} => () } } }
    { use baton_evm::envelope::TxType as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_evm::ev_tx::Call as T; fn f(it: &T) { match *it { T {to: _, value: _, input: _} => () } } }
    { use baton_evm::ev_tx::EvTx as T; fn f(it: &T) { match *it { T {chain_id: _, nonce: _, max_priority_fee_per_gas: _, max_fee_per_gas: _, gas_limit: _, calls: _, access_list: _} => () } } }
    { use baton_evm::ev_tx::SignedEvTx as T; fn f(it: &T) { match *it { T {tx: _, signature: _, sponsor_signature: _} => () } } }
    { use baton_evm::fees::Change as T; fn f(it: &T) { match *it { T {gas_limit: _, min_base_fee: _, gas_per_byte: _, fee_recipient: _} => () } } }
    { use baton_evm::fees::FeeRules as T; fn f(it: &T) { match *it { T {min_base_fee: _, gas_per_byte: _, fee_recipient: _, admin: _} => () } } }
    { use baton_evm::fees::OutOfBounds as T; fn f(it: &T) { match *it { T::GasLimit {} | T::MinBaseFee {} | T::GasPerByte {} => () } } }
    { use baton_evm::fees::Parameters as T; fn f(it: &T) { match *it { T {gas_limit: _, min_base_fee: _, gas_per_byte: _, fee_recipient: _} => () } } }
    { use baton_evm::fees::Report as T; fn f(it: &T) { match *it { T {chain_id: _, block_number: _, gas_limit: _, base_fee: _, min_base_fee: _, gas_per_byte: _, fee_recipient: _, base_fee_recipient: _, admin: _, pending_admin: _, fee_rules_from: _} => () } } }
    { use baton_evm::fees::abi::IChainParameters::AdminChanged as T; fn f(it: &T) { match *it { T {admin: _} => () } } }
    { use baton_evm::fees::abi::IChainParameters::AdminProposed as T; fn f(it: &T) { match *it { T {admin: _} => () } } }
    { use baton_evm::fees::abi::IChainParameters::IChainParametersCalls as T; fn f(it: &T) { match *it { T::parameters {0: _} | T::admin {0: _} | T::pendingAdmin {0: _} | T::setGasLimit {0: _} | T::setMinBaseFee {0: _} | T::setGasPerByte {0: _} | T::setFeeRecipient {0: _} | T::setParameters {0: _} | T::proposeAdmin {0: _} | T::acceptAdmin {0: _} => () } } }
    { use baton_evm::fees::abi::IChainParameters::IChainParametersEvents as T; fn f(it: &T) { match *it { T::ParametersChanged {0: _} | T::AdminProposed {0: _} | T::AdminChanged {0: _} => () } } }
    { use baton_evm::fees::abi::IChainParameters::ParametersChanged as T; fn f(it: &T) { match *it { T {gasLimit: _, minBaseFee: _, gasPerByte: _, feeRecipient: _} => () } } }
    { use baton_evm::fees::abi::IChainParameters::acceptAdminCall as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_evm::fees::abi::IChainParameters::acceptAdminReturn as T; fn f(it: &T) { match *it { T {_0: _} => () } } }
    { use baton_evm::fees::abi::IChainParameters::adminCall as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_evm::fees::abi::IChainParameters::adminReturn as T; fn f(it: &T) { match *it { T {_0: _} => () } } }
    { use baton_evm::fees::abi::IChainParameters::parametersCall as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_evm::fees::abi::IChainParameters::parametersReturn as T; fn f(it: &T) { match *it { T {gasLimit: _, minBaseFee: _, gasPerByte: _, feeRecipient: _} => () } } }
    { use baton_evm::fees::abi::IChainParameters::pendingAdminCall as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_evm::fees::abi::IChainParameters::pendingAdminReturn as T; fn f(it: &T) { match *it { T {_0: _} => () } } }
    { use baton_evm::fees::abi::IChainParameters::proposeAdminCall as T; fn f(it: &T) { match *it { T {admin: _} => () } } }
    { use baton_evm::fees::abi::IChainParameters::proposeAdminReturn as T; fn f(it: &T) { match *it { T {_0: _} => () } } }
    { use baton_evm::fees::abi::IChainParameters::setFeeRecipientCall as T; fn f(it: &T) { match *it { T {feeRecipient: _} => () } } }
    { use baton_evm::fees::abi::IChainParameters::setFeeRecipientReturn as T; fn f(it: &T) { match *it { T {_0: _} => () } } }
    { use baton_evm::fees::abi::IChainParameters::setGasLimitCall as T; fn f(it: &T) { match *it { T {gasLimit: _} => () } } }
    { use baton_evm::fees::abi::IChainParameters::setGasLimitReturn as T; fn f(it: &T) { match *it { T {_0: _} => () } } }
    { use baton_evm::fees::abi::IChainParameters::setGasPerByteCall as T; fn f(it: &T) { match *it { T {gasPerByte: _} => () } } }
    { use baton_evm::fees::abi::IChainParameters::setGasPerByteReturn as T; fn f(it: &T) { match *it { T {_0: _} => () } } }
    { use baton_evm::fees::abi::IChainParameters::setMinBaseFeeCall as T; fn f(it: &T) { match *it { T {minBaseFee: _} => () } } }
    { use baton_evm::fees::abi::IChainParameters::setMinBaseFeeReturn as T; fn f(it: &T) { match *it { T {_0: _} => () } } }
    { use baton_evm::fees::abi::IChainParameters::setParametersCall as T; fn f(it: &T) { match *it { T {gasLimit: _, minBaseFee: _, gasPerByte: _, feeRecipient: _} => () } } }
    { use baton_evm::fees::abi::IChainParameters::setParametersReturn as T; fn f(it: &T) { match *it { T {_0: _} => () } } }
    { use baton_evm::genesis::Fund as T; fn f(it: &T) { match *it { T {address: _, balance: _} => () } } }
    { use baton_evm::genesis::standard::Contract as T; fn f(it: &T) { match *it { T {name: _, address: _, account: _} => () } } }
    { use baton_evm::machine::Runnable as T; fn f(it: &T) { match *it { T {env: _, batch: _} => () } } }
    { use baton_evm::machine::mint::INativeToken::INativeTokenCalls as T; fn f(it: &T) { match *it { T::mint {0: _} | T::burn {0: _} | T::addToAllowList {0: _} | T::removeFromAllowList {0: _} | T::allowlist {0: _} => () } } }
    { use baton_evm::machine::mint::INativeToken::addToAllowListCall as T; fn f(it: &T) { match *it { T {account: _} => () } } }
    { use baton_evm::machine::mint::INativeToken::addToAllowListReturn as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_evm::machine::mint::INativeToken::allowlistCall as T; fn f(it: &T) { match *it { T {account: _} => () } } }
    { use baton_evm::machine::mint::INativeToken::allowlistReturn as T; fn f(it: &T) { match *it { T {_0: _} => () } } }
    { use baton_evm::machine::mint::INativeToken::burnCall as T; fn f(it: &T) { match *it { T {from: _, amount: _} => () } } }
    { use baton_evm::machine::mint::INativeToken::burnReturn as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_evm::machine::mint::INativeToken::mintCall as T; fn f(it: &T) { match *it { T {to: _, amount: _} => () } } }
    { use baton_evm::machine::mint::INativeToken::mintReturn as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_evm::machine::mint::INativeToken::removeFromAllowListCall as T; fn f(it: &T) { match *it { T {account: _} => () } } }
    { use baton_evm::machine::mint::INativeToken::removeFromAllowListReturn as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_evm::pool::AccountState as T; fn f(it: &T) { match *it { T {block: _, nonce: _, balance: _, contract: _, is_delegated: _} => () } } }
    { use baton_evm::pool::Config as T; fn f(it: &T) { match *it { T {order: _, min_tip: _, sender_txs: _, lifetime: _, max_txs: _, max_bytes: _, max_waiting: _} => () } } }
    { use baton_evm::pool::Content as T; fn f(it: &T) { match *it { T {gapless: _, gapped: _} => () } } }
    { use baton_evm::pool::Counts as T; fn f(it: &T) { match *it { T {gapless: _, gapped: _} => () } } }
    { use baton_evm::pool::Fate as T; fn f(it: &T) { match *it { T::Replaced {0: _} | T::NonceUsed {} | T::Expired {} | T::Evicted {} | T::Skipped {0: _} | T::Invalid {0: _} | T::DroppedUpstream {0: _} | T::Operator {0: _} => () } } }
    { use baton_evm::pool::Metrics as T; fn f(it: &T) { match *it { T {ready: _, waiting: _, oldest_ready: _, stuck_senders: _, dropped: _} => () } } }
    { use baton_evm::pool::Obstacle as T; fn f(it: &T) { match *it { T::NonceGap {0: _} | T::Funds {} | T::SponsorFunds {} | T::BaseFee {0: _} | T::AccountUnknown {} => () } } }
    { use baton_evm::pool::Order as T; fn f(it: &T) { match *it { T::Arrival {} | T::Tip {} => () } } }
    { use baton_evm::pool::PendingTx as T; fn f(it: &T) { match *it { T {id: _, hash: _, sender: _, nonce: _, gas_limit: _, max_fee: _, tip: _, cost: _, sponsorship: _, raw: _, decoded: _} => () } } }
    { use baton_evm::pool::Queue as T; fn f(it: &T) { match *it { T {post_each: _, forwarded: _, drop_txs: _, find: _, relay: _} => () } } }
    { use baton_evm::pool::Reading as T; fn f(it: &T) { match *it { T {header: _, base_fee: _, gas_limit: _, accounts: _} => () } } }
    { use baton_evm::pool::Signatures as T; fn f(it: &T) { match *it { T::ReplayProtected {} | T::Any {} => () } } }
    { use baton_evm::pool::Sponsorship as T; fn f(it: &T) { match *it { T {sponsor: _, cost: _} => () } } }
    { use baton_evm::pool::Status as T; fn f(it: &T) { match *it { T::Ready {} | T::Waiting {0: _} | T::Dropped {0: _} | T::Unknown {} => () } } }
    { use baton_evm::proof::Proof as T; fn f(it: &T) { match *it { T {account: _, nodes: _, slots: _} => () } } }
    { use baton_evm::proposer::IProposerControl::IProposerControlCalls as T; fn f(it: &T) { match *it { T::admin {0: _} | T::nextProposer {0: _} | T::setNextProposer {0: _} => () } } }
    { use baton_evm::proposer::IProposerControl::adminCall as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_evm::proposer::IProposerControl::adminReturn as T; fn f(it: &T) { match *it { T {_0: _} => () } } }
    { use baton_evm::proposer::IProposerControl::nextProposerCall as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_evm::proposer::IProposerControl::nextProposerReturn as T; fn f(it: &T) { match *it { T {_0: _} => () } } }
    { use baton_evm::proposer::IProposerControl::setNextProposerCall as T; fn f(it: &T) { match *it { T {proposer: _} => () } } }
    { use baton_evm::proposer::IProposerControl::setNextProposerReturn as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_evm::proposer::ProposerControl as T; fn f(it: &T) { match *it { T {admin: _, initial: _} => () } } }
    { use baton_evm::remote::Config as T; fn f(it: &T) { match *it { T {eth_url: _, engine_url: _, secret: _, genesis: _, fee_recipient: _, dialect: _, within: _, block_bytes: _, follows: _, clock: _} => () } } }
    { use baton_evm::remote::Dialect as T; fn f(it: &T) { match *it { T::Evolve {} | T::Testing {} => () } } }
    { use baton_evm::remote::RemoteHandle as T; fn f(it: &T) { match *it { T {senders: _, pool: _, head: _, chain: _} => () } } }
    { use baton_evm::remote::accounts::Sender as T; fn f(it: &T) { match *it { T {account: _, is_delegated: _} => () } } }
    { use baton_evm::remote::client::CallError as T; fn f(it: &T) { match *it { T::NoAnswer {url: _, method: _, reason: _} | T::Http {url: _, method: _, status: _, text: _} | T::Rpc {url: _, method: _, code: _, message: _, data: _} | T::Unreadable {url: _, method: _, reason: _} => () } } }
    { use baton_evm::remote::driver::BuildError as T; fn f(it: &T) { match *it { T::Refused {0: _} | T::Fault {0: _} => () } } }
    { use baton_evm::remote::driver::Fault as T; fn f(it: &T) { match *it { T::Call {0: _} | T::Syncing {block: _} | T::Invalid {block: _, reason: _} | T::Stays {asked: _, at: _} | T::NoPayload {0: _} | T::Other {0: _} => () } } }
    { use baton_evm::remote::payload::BlockAttributes as T; fn f(it: &T) { match *it { T {number: _, time: _, parent: _, gas_limit: _, fee_recipient: _} => () } } }
    { use baton_evm::remote::payload::ClientBlock as T; fn f(it: &T) { match *it { T {hash: _, header: _, transactions: _} => () } } }
    { use baton_evm::remote::payload::Payload as T; fn f(it: &T) { match *it { T {hash: _, root: _, txs: _, gas_limit: _, place: _, is_amsterdam: _, raw: _, requests: _} => () } } }
    { use baton_evm::remote::record::Head as T; fn f(it: &T) { match *it { T {chain_id: _, genesis: _, root: _, number: _, finalized: _} => () } } }
    { use baton_evm::remote::record::Record as T; fn f(it: &T) { match *it { T {chain: _, engine: _, root: _} => () } } }
    { use baton_evm::remote::search::Found as T; fn f(it: &T<()>) { match *it { T {payload: _, left_out: _} => () } } }
    { use baton_evm::remote::verdict::Before as T; fn f(it: &T) { match *it { T {chain: _, head: _, base_fee: _, senders: _} => () } } }
    { use baton_evm::remote::verdict::Verdict as T; fn f(it: &T) { match *it { T::Runs {} | T::Doubtful {} | T::Fails {0: _} => () } } }
    { use baton_evm::state::AccountChange as T; fn f(it: &T) { match *it { T {account: _, slots: _} => () } } }
    { use baton_evm::state::checkpoints::Config as T; fn f(it: &T) { match *it { T {keep_blocks: _, max_changes: _, ..} => () } } }
    { use baton_evm::state::tables::Account as T; fn f(it: &T) { match *it { T {nonce: _, balance: _, storage_root: _, code_hash: _} => () } } }
    { use baton_evm::state::tables::BlockRecord as T; fn f(it: &T) { match *it { T {header: _, hash: _, chain_hash: _, included: _, txs: _, senders: _, size: _} => () } } }
    { use baton_evm::state::tables::Head as T; fn f(it: &T) { match *it { T {chain_id: _, genesis: _, rules: _, number: _, finalized: _, oldest: _} => () } } }
    { use baton_evm::state::tables::Key as T; fn f(it: &T) { match *it { T::Account {0: _} | T::Slot {0: _, 1: _} | T::Code {0: _} | T::AccountBefore {0: _, 1: _} | T::SlotBefore {0: _, 1: _, 2: _} | T::Block {0: _} | T::Receipts {0: _} | T::Number {0: _} | T::Place {0: _} => () } } }
    { use baton_evm::state::tables::PlaceRecord as T; fn f(it: &T) { match *it { T {number: _, index: _} => () } } }
    { use baton_evm::state::tables::ReceiptRecord as T; fn f(it: &T) { match *it { T {kind: _, success: _, cumulative_gas_used: _, logs: _} => () } } }
    { use baton_evm::state::tables::SlotName as T; fn f(it: &T) { match *it { T {address: _, slot: _} => () } } }
    { use baton_evm::state::tables::UndoRecord as T; fn f(it: &T) { match *it { T {accounts: _, slots: _} => () } } }
    { use baton_evm::state::trie::Changes as T; fn f(it: &T) { match *it { T {removed: _, written: _} => () } } }
    { use baton_evm::tx::Refusal as T; fn f(it: &T) { match *it { T::Malformed {0: _} | T::Type {0: _} | T::Oversized {size: _, limit: _} | T::Sender {0: _} | T::Unprotected {} | T::BlockGas {} | T::GasCap {cap: _, gas: _} | T::IntrinsicGas {have: _, want: _} | T::FloorGas {have: _, want: _} | T::TipAboveFee {} | T::FeeTooLow {sender: _, fee: _, base: _} | T::InitCode {size: _, limit: _} | T::NonceMax {} | T::NoAuthorizations {} | T::NonceTooLow {next: _, nonce: _} | T::NonceGap {next: _, nonce: _} | T::Funds {balance: _, cost: _, over: _} | T::QueuedFunds {balance: _, queued: _, cost: _, over: _} | T::Contract {sender: _, code: _} | T::Known {} | T::ReplacementUnderpriced {} | T::TipTooLow {tip: _, min: _} | T::SenderLimit {0: _} | T::Full {} | T::Unavailable {0: _} | T::Deposit {} | T::CostOverflow {} | T::NoCalls {} | T::LateCreation {} | T::Sponsor {} | T::SponsorFunds {sponsor: _, balance: _, queued: _, cost: _} | T::Deployer {0: _} | T::Other {0: _} => () } } }
    { use baton_evm::tx::Rules as T; fn f(it: &T) { match *it { T::Ethereum {} | T::EvReth {} | T::Extended {} => () } } }
    { use baton_evm_engine::execution::filter::Filter as T; fn f(it: &T) { match *it { T {chain: _, head: _, base_fee: _, senders: _, pool: _} => () } } }
    { use baton_messages::app_calls::AppCallError as T; fn f(it: &T) { match *it { T::Inactive {} | T::NoMember {} | T::NoReply {0: _} => () } } }
    { use baton_messages::app_calls::AppCalls as T; fn f(it: &T) { match *it { T {own: _, send: _, serve: _} => () } } }
    { use baton_messages::app_calls::CallApp as T; fn f(it: &T) { match *it { T {to: _, request: _, timeout: _} => () } } }
    { use baton_messages::app_calls::ServeApp as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::archive::ArchiveView as T; fn f(it: &T) { match *it { T {height: _, lag_seconds: _, snapshot: _, trouble: _, check_age_seconds: _, lost: _, ..} => () } } }
    { use baton_messages::archive::GetArchiveView as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::archive::LimitPruning as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::chain::DaHeaderEnvelope as T; fn f(it: &T) { match *it { T {signed: _, envelope_signature: _} => () } } }
    { use baton_messages::chain::Data as T; fn f(it: &T) { match *it { T {metadata: _, txs: _} => () } } }
    { use baton_messages::chain::Header as T; fn f(it: &T) { match *it { T {version: _, height: _, time: _, last_header_hash: _, data_hash: _, app_hash: _, proposer_address: _, validator_hash: _, chain_id: _, legacy: _} => () } } }
    { use baton_messages::chain::LegacyHeaderFields as T; fn f(it: &T) { match *it { T {last_commit_hash: _, consensus_hash: _, last_results_hash: _} => () } } }
    { use baton_messages::chain::Metadata as T; fn f(it: &T) { match *it { T {chain_id: _, height: _, time: _, last_data_hash: _} => () } } }
    { use baton_messages::chain::P2pData as T; fn f(it: &T) { match *it { T {data: _, da_height_hint: _} => () } } }
    { use baton_messages::chain::P2pSignedHeader as T; fn f(it: &T) { match *it { T {signed: _, da_height_hint: _} => () } } }
    { use baton_messages::chain::SignedData as T; fn f(it: &T) { match *it { T {data: _, signature: _, signer: _} => () } } }
    { use baton_messages::chain::SignedHeader as T; fn f(it: &T) { match *it { T {header: _, signature: _, signer: _} => () } } }
    { use baton_messages::chain::Signer as T; fn f(it: &T) { match *it { T {address: _, pub_key: _} => () } } }
    { use baton_messages::chain::State as T; fn f(it: &T) { match *it { T {version: _, chain_id: _, initial_height: _, last_block_height: _, last_block_time: _, da_height: _, app_hash: _, last_header_hash: _, next_proposer_address: _} => () } } }
    { use baton_messages::chain::Version as T; fn f(it: &T) { match *it { T {block: _, app: _} => () } } }
    { use baton_messages::clock::ClockHealthChanged as T; fn f(it: &T) { match *it { T {trouble: _, ..} => () } } }
    { use baton_messages::clock::ClockReading as T; fn f(it: &T) { match *it { T {wall: _, is_steady: _, ..} => () } } }
    { use baton_messages::cluster::BroadcastCondition as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::cluster::Campaign as T; fn f(it: &T) { match *it { T {allowed: _} => () } } }
    { use baton_messages::cluster::ChangeError as T; fn f(it: &T) { match *it { T::NotLeader {0: _} | T::Version {current: _, expected: _} | T::InProgress {} | T::Refused {0: _} | T::Unconfirmed {0: _} => () } } }
    { use baton_messages::cluster::ChangeMembers as T; fn f(it: &T) { match *it { T {change: _, version: _, force: _} => () } } }
    { use baton_messages::cluster::ClusterView as T; fn f(it: &T) { match *it { T {cluster: _, version: _, joint: _, leader: _, command_version: _, members: _, waits_for: _, silent_after_ms: _, da_trouble: _, record_trouble: _, record_asked: _} => () } } }
    { use baton_messages::cluster::CollectDaHeads as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::cluster::CommandAudited as T; fn f(it: &T) { match *it { T {command: _, principal: _, via: _, requester: _, outcome: _} => () } } }
    { use baton_messages::cluster::CompareSettings as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::cluster::Condition as T; fn f(it: &T) { match *it { T {member: _, boot: _, term: _, reasons: _, witness: _, closing: _, silent: _, producing: _, tip: _, executed: _, last_log: _, last_log_term: _, first_body: _, command_version: _, config: _, rpc: _, intake: _, space: _, has_ended: _} => () } } }
    { use baton_messages::cluster::ConditionReceived as T; fn f(it: &T) { match *it { T {condition: _, leads: _} => () } } }
    { use baton_messages::cluster::DiskSpace as T; fn f(it: &T) { match *it { T::Enough {} | T::Low {} => () } } }
    { use baton_messages::cluster::FetchBlocks as T; fn f(it: &T) { match *it { T {from: _, hash: _, max_bytes: _, down_to: _, attempt: _} => () } } }
    { use baton_messages::cluster::FetchError as T; fn f(it: &T) { match *it { T::Nobody {0: _} | T::Missing {0: _} => () } } }
    { use baton_messages::cluster::FetchedBlock as T; fn f(it: &T) { match *it { T {block: _, signature: _, da: _} => () } } }
    { use baton_messages::cluster::ForwardError as T; fn f(it: &T) { match *it { T::NoLeader {0: _} | T::Full {} | T::TooOld {checked: _, window: _} | T::Refused {0: _} => () } } }
    { use baton_messages::cluster::ForwardTxs as T; fn f(it: &T) { match *it { T {leader: _, txs: _, checked: _} => () } } }
    { use baton_messages::cluster::ForwardedTxs as T; fn f(it: &T) { match *it { T {from: _, txs: _, checked: _} => () } } }
    { use baton_messages::cluster::GetCluster as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::cluster::HandOff as T; fn f(it: &T) { match *it { T {to: _, reason: _} => () } } }
    { use baton_messages::cluster::HandOffError as T; fn f(it: &T) { match *it { T::NotLeader {0: _} | T::NoTarget {0: _} | T::InProgress {} | T::Aborted {0: _} | T::Failed {0: _} => () } } }
    { use baton_messages::cluster::HandedOff as T; fn f(it: &T) { match *it { T {to: _, term: _} => () } } }
    { use baton_messages::cluster::HandshakeRefused as T; fn f(it: &T) { match *it { T {address: _, name: _, cause: _, reason: _} => () } } }
    { use baton_messages::cluster::Heartbeats as T; fn f(it: &T) { match *it { T {enabled: _} => () } } }
    { use baton_messages::cluster::LeaderHint as T; fn f(it: &T) { match *it { T {id: _, name: _, address: _, rpc: _, intake: _, term: _} => () } } }
    { use baton_messages::cluster::MemberChange as T; fn f(it: &T) { match *it { T::Add {name: _, address: _} | T::Promote {0: _} | T::Demote {0: _} | T::Remove {0: _} | T::Replace {old: _, new: _} => () } } }
    { use baton_messages::cluster::MemberKeys as T; fn f(it: &T) { match *it { T {member: _, is_voter: _, keys: _, known: _} => () } } }
    { use baton_messages::cluster::MemberNames as T; fn f(it: &T) { match *it { T {voters: _, learners: _} => () } } }
    { use baton_messages::cluster::MemberView as T; fn f(it: &T) { match *it { T {id: _, member: _, voter: _, condition: _, told_ms_ago: _, matched: _} => () } } }
    { use baton_messages::cluster::MembersChanged as T; fn f(it: &T) { match *it { T {own: _, version: _, joint: _, voters: _, learners: _} => () } } }
    { use baton_messages::cluster::MembershipDenialChanged as T; fn f(it: &T) { match *it { T {stranger_to: _} => () } } }
    { use baton_messages::cluster::Pause as T; fn f(it: &T) { match *it { T {reason: _} => () } } }
    { use baton_messages::cluster::PlanChange as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::cluster::PlannedChange as T; fn f(it: &T) { match *it { T {version: _, before: _, after: _} => () } } }
    { use baton_messages::cluster::PrepareStop as T; fn f(it: &T) { match *it { T {force: _} => () } } }
    { use baton_messages::cluster::Repost as T; fn f(it: &T) { match *it { T {from: _, to: _} => () } } }
    { use baton_messages::cluster::Resume as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::cluster::StartElection as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::cluster::StopRefused as T; fn f(it: &T) { match *it { T::NoQuorum {left: _, voters: _, quorum: _} | T::NobodyProduces {0: _} => () } } }
    { use baton_messages::cluster::SurveyKeys as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::cluster::TransferError as T; fn f(it: &T) { match *it { T::NotLeader {0: _} | T::Target {0: _} | T::Behind {last: _, matched: _} | T::NoSuccessor {0: _} | T::Stopped {0: _} => () } } }
    { use baton_messages::cluster::TransferLeadership as T; fn f(it: &T) { match *it { T {term: _, to: _} => () } } }
    { use baton_messages::codec::CodecError as T; fn f(it: &T) { match *it { T::Version {0: _} | T::Malformed {0: _} => () } } }
    { use baton_messages::command::BlockEntry as T; fn f(it: &T) { match *it { T {term: _, block: _, tail: _, forced: _} => () } } }
    { use baton_messages::command::Command as T; fn f(it: &T) { match *it { T::Block {0: _} | T::Signature {0: _} | T::Submitted {0: _} | T::Included {0: _} | T::Activate {0: _} | T::Pause {0: _} | T::Queue {0: _} | T::Settings {0: _} | T::Key {0: _} => () } } }
    { use baton_messages::command::DaNote as T; fn f(it: &T) { match *it { T::Submitting {0: _} | T::SubmittingAgain {0: _} | T::Lost {} | T::Moved {0: _} => () } } }
    { use baton_messages::command::DaProgress as T; fn f(it: &T) { match *it { T {headers: _, data: _, included: _, da_height: _} => () } } }
    { use baton_messages::command::ForcedPosition as T; fn f(it: &T) { match *it { T {da_height: _, tx_index: _} => () } } }
    { use baton_messages::command::HeaderSignature as T; fn f(it: &T) { match *it { T {height: _, hash: _, signature: _} => () } } }
    { use baton_messages::command::Lane as T; fn f(it: &T) { match *it { T::Header {} | T::Data {} => () } } }
    { use baton_messages::command::QueueEntry as T; fn f(it: &T) { match *it { T {after: _, added_before: _, dropped: _, added: _} => () } } }
    { use baton_messages::command::Refusal as T; fn f(it: &T) { match *it { T::Height {} | T::Parent {} | T::Time {} | T::Term {} | T::Chain {} | T::Data {} | T::OutOfOrder {} => () } } }
    { use baton_messages::command::Submitted as T; fn f(it: &T) { match *it { T {lane: _, from: _, to: _, da_height: _} => () } } }
    { use baton_messages::command::Verdict as T; fn f(it: &T) { match *it { T::Committed {0: _} | T::Refused {0: _, 1: _} | T::Recorded {} | T::Internal {} => () } } }
    { use baton_messages::control::AccessRole as T; fn f(it: &T) { match *it { T::Viewer {} | T::Operator {} | T::Admin {} | T::BreakGlass {} => () } } }
    { use baton_messages::control::CallControl as T; fn f(it: &T) { match *it { T {to: _, request: _, timeout: _} => () } } }
    { use baton_messages::control::ClientCertificate as T; fn f(it: &T) { match *it { T {name: _, fingerprint: _, ends: _, can_serve: _} => () } } }
    { use baton_messages::control::ControlCallError as T; fn f(it: &T) { match *it { T::NotExecuted {0: _} | T::NoReply {0: _} => () } } }
    { use baton_messages::control::ControlPorts as T; fn f(it: &T) { match *it { T {call: _, serve: _, write_key: _, pause: _, plan_hand_off: _, hand_off: _} => () } } }
    { use baton_messages::control::HandOffInTerm as T; fn f(it: &T) { match *it { T {term: _, hand_off: _} => () } } }
    { use baton_messages::control::KeyEntry as T; fn f(it: &T) { match *it { T::Claim {0: _, 1: _} | T::Settle {0: _, 1: _} | T::Release {0: _} => () } } }
    { use baton_messages::control::Options as T; fn f(it: &T) { match *it { T {forward: _, term: _, idempotency_key: _, reason: _, requester: _, force: _} => () } } }
    { use baton_messages::control::PauseInTerm as T; fn f(it: &T) { match *it { T {term: _, reason: _} => () } } }
    { use baton_messages::control::PlanHandOff as T; fn f(it: &T) { match *it { T {to: _} => () } } }
    { use baton_messages::control::Principal as T; fn f(it: &T) { match *it { T::Local {uid: _, pid: _} | T::Remote {certificate: _, fingerprint: _, role: _, address: _} => () } } }
    { use baton_messages::control::ServeControl as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::control::WriteKey as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::da::AwaitDaBlock as T; fn f(it: &T) { match *it { T {namespace: _, within: _} => () } } }
    { use baton_messages::da::Blob as T; fn f(it: &T) { match *it { T {namespace: _, data: _} => () } } }
    { use baton_messages::da::DaError as T; fn f(it: &T) { match *it { T::TooBig {0: _} | T::AlreadyInMempool {0: _} | T::NotIncluded {0: _} | T::AccountSequence {0: _} | T::FromTheFuture {0: _} | T::Pruned {0: _} | T::Unavailable {0: _} | T::NotSent {0: _} | T::Rejected {0: _} | T::StaleGrant {0: _} | T::Other {0: _} => () } } }
    { use baton_messages::da::DaHead as T; fn f(it: &T) { match *it { T {height: _, time: _} => () } } }
    { use baton_messages::da::DaReading as T; fn f(it: &T) { match *it { T::Works {} | T::Behind {} | T::Fails {} | T::Untested {} | _ => () } } }
    { use baton_messages::da::DaReceipt as T; fn f(it: &T) { match *it { T {height: _, fee: _, ..} => () } } }
    { use baton_messages::da::DaStateChanged as T; fn f(it: &T) { match *it { T {trouble: _, included: _, max_block_bytes: _} => () } } }
    { use baton_messages::da::GetBlobs as T; fn f(it: &T) { match *it { T {height: _, namespaces: _} => () } } }
    { use baton_messages::da::GetDaHead as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::da::GetDaHeader as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::da::HasMempool as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::da::Namespace as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::da::SubmitBlobs as T; fn f(it: &T) { match *it { T {grant: _, blobs: _} => () } } }
    { use baton_messages::da::SubmitFailure as T; fn f(it: &T) { match *it { T {error: _, is_open: _, fee: _, ..} => () } } }
    { use baton_messages::da_limit::DaLimit as T; fn f(it: &T) { match *it { T {bytes_per_second: _, assured_bytes: _, credit_bytes: _, submission_bytes: _, ..} => () } } }
    { use baton_messages::da_limit::DaLimitChanged as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::da_limit::GetDaLimit as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::da_limit::GetHeldBytes as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::engine::BlockExecuted as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::engine::BuildBlock as T; fn f(it: &T) { match *it { T {candidates: _, time: _, budget: _} => () } } }
    { use baton_messages::engine::Built as T; fn f(it: &T) { match *it { T {statuses: _, is_executed: _} => () } } }
    { use baton_messages::engine::EngineError as T; fn f(it: &T) { match *it { T::Unavailable {0: _} | T::NotNext {asked: _, at: _} | T::OtherBlock {height: _, executed: _, asked: _} | T::Poison {height: _, index: _, reason: _} | T::CannotRollBack {asked: _, oldest: _} | T::Corrupt {0: _} => () } } }
    { use baton_messages::engine::EngineHealthChanged as T; fn f(it: &T) { match *it { T {trouble: _} => () } } }
    { use baton_messages::engine::EnginePosition as T; fn f(it: &T) { match *it { T {height: _, hash: _, root: _, final_height: _} => () } } }
    { use baton_messages::engine::EngineWorked as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::engine::ExecuteBlock as T; fn f(it: &T) { match *it { T {block: _} => () } } }
    { use baton_messages::engine::Executed as T; fn f(it: &T) { match *it { T {height: _, hash: _, root: _, results: _} => () } } }
    { use baton_messages::engine::ExecutionInfo as T; fn f(it: &T) { match *it { T {max_gas: _} => () } } }
    { use baton_messages::engine::FilterStatus as T; fn f(it: &T) { match *it { T::Ok {} | T::Remove {} | T::Postpone {} | T::Hold {} | T::Later {} | T::At {0: _} => () } } }
    { use baton_messages::engine::FilterTxs as T; fn f(it: &T) { match *it { T {txs: _, max_bytes: _, forced: _} => () } } }
    { use baton_messages::engine::GetExecutionInfo as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::engine::GetLastWork as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::engine::GetNextProposer as T; fn f(it: &T) { match *it { T {after: _} => () } } }
    { use baton_messages::engine::GetPosition as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::engine::InitChain as T; fn f(it: &T) { match *it { T {time: _, initial_height: _, chain_id: _} => () } } }
    { use baton_messages::engine::PendingTxs as T; fn f(it: &T) { match *it { T {max_bytes: _, in_chain: _} => () } } }
    { use baton_messages::engine::Prune as T; fn f(it: &T) { match *it { T {height: _} => () } } }
    { use baton_messages::engine::Rollback as T; fn f(it: &T) { match *it { T {height: _} => () } } }
    { use baton_messages::engine::SetFinal as T; fn f(it: &T) { match *it { T {height: _} => () } } }
    { use baton_messages::engine::TxResult as T; fn f(it: &T) { match *it { T::Applied {0: _} | T::Skipped {0: _} => () } } }
    { use baton_messages::engine::Work as T; fn f(it: &T) { match *it { T {height: _, tx: _, elapsed: _, ..} => () } } }
    { use baton_messages::epoch::Epoch as T; fn f(it: &T) { match *it { T {number: _, start: _, end: _} => () } } }
    { use baton_messages::executor::ProductionChanged as T; fn f(it: &T) { match *it { T {term: _, pause: _, due: _} => () } } }
    { use baton_messages::follow::Candidate as T; fn f(it: &T) { match *it { T {piece: _, origin: _} => () } } }
    { use baton_messages::follow::CatchUpView as T; fn f(it: &T) { match *it { T {blocks_left: _, da_left: _, milliblocks_per_second: _, seconds_left: _} => () } } }
    { use baton_messages::follow::CheckHeaders as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::follow::DaGapChanged as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::follow::DaHint as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::follow::DaPruned as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::follow::DaRead as T; fn f(it: &T) { match *it { T {next: _, head: _, strict_from: _} => () } } }
    { use baton_messages::follow::FollowView as T; fn f(it: &T) { match *it { T {mode: _, observer: _, sync: _, max_behind: _, readiness_window: _} => () } } }
    { use baton_messages::follow::ForcedIncluded as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::follow::ForcedLeftOut as T; fn f(it: &T) { match *it { T {reason: _} => () } } }
    { use baton_messages::follow::ForkFound as T; fn f(it: &T) { match *it { T {height: _, reason: _} => () } } }
    { use baton_messages::follow::GetObserverView as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::follow::GetSyncView as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::follow::ObserverView as T; fn f(it: &T) { match *it { T {executed: _, reasons: _, da_trouble: _, fork: _, left_out: _, waits: _} => () } } }
    { use baton_messages::follow::Offer as T; fn f(it: &T) { match *it { T {candidates: _, read: _} => () } } }
    { use baton_messages::follow::Origin as T; fn f(it: &T) { match *it { T::Da {0: _} | T::Peer {0: _} => () } } }
    { use baton_messages::follow::Piece as T; fn f(it: &T) { match *it { T::Header {0: _} | T::Checked {0: _} | T::Data {0: _} | T::Posted {data: _, key: _} => () } } }
    { use baton_messages::follow::PieceStatus as T; fn f(it: &T) { match *it { T::New {} | T::Unproven {} | T::Known {} | T::Ignored {} | T::Invalid {0: _} | T::Fork {} => () } } }
    { use baton_messages::follow::ProductionWaits as T; fn f(it: &T) { match *it { T {reasons: _} => () } } }
    { use baton_messages::follow::RetrievalChanged as T; fn f(it: &T) { match *it { T {trouble: _} => () } } }
    { use baton_messages::follow::RotationSuspected as T; fn f(it: &T) { match *it { T {reason: _} => () } } }
    { use baton_messages::follow::SyncView as T; fn f(it: &T) { match *it { T {highest: _, proposer: _, pending: _, pending_bytes: _, read: _, catch_up: _, evidence: _} => () } } }
    { use baton_messages::follow::Taken as T; fn f(it: &T) { match *it { T {judged: _, reread: _, highest: _} => () } } }
    { use baton_messages::forced::AwaitForced as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::forced::Forced as T; fn f(it: &T) { match *it { T {from: _, txs: _, end: _, behind: _} => () } } }
    { use baton_messages::forced::ForcedTx as T; fn f(it: &T) { match *it { T {tx: _, after: _} => () } } }
    { use baton_messages::forced::NextForced as T; fn f(it: &T) { match *it { T {max_bytes: _} => () } } }
    { use baton_messages::genesis::Genesis as T; fn f(it: &T) { match *it { T {chain_id: _, start_time: _, initial_height: _, proposer_address: _, da_start_height: _, da_epoch_forced_inclusion: _} => () } } }
    { use baton_messages::genesis::GenesisError as T; fn f(it: &T) { match *it { T::Malformed {0: _} | T::Empty {} | T::Field {name: _, value: _, rule: _} | T::NoChainId {} | T::StartTime {0: _} | T::InitialHeight {} | T::NoProposer {} | T::Epoch {} => () } } }
    { use baton_messages::genesis::Rule as T; fn f(it: &T) { match *it { T::Text {} | T::Time {} | T::TimeNot {0: _} | T::Number {} | T::Base64 {} => () } } }
    { use baton_messages::hint::BuildHint as T; fn f(it: &T) { match *it { T {height: _, block: _, built: _} => () } } }
    { use baton_messages::hint::HintShared as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::hint::ShareHint as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::history::CompareHistory as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::history::FetchHistory as T; fn f(it: &T) { match *it { T {wanted: _, attempt: _} => () } } }
    { use baton_messages::history::FetchedHistory as T; fn f(it: &T) { match *it { T {source: _, items: _} => () } } }
    { use baton_messages::history::GetEngineHistory as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::history::GetHistoryView as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::history::HistoryError as T; fn f(it: &T) { match *it { T::OtherBlock {0: _} | T::Invalid {height: _, reason: _} | T::Contradiction {height: _, reason: _} | T::Engine {0: _} => () } } }
    { use baton_messages::history::HistoryItem as T; fn f(it: &T) { match *it { T {record: _, block: _} => () } } }
    { use baton_messages::history::HistoryRange as T; fn f(it: &T) { match *it { T {stored: _, first: _, last: _} => () } } }
    { use baton_messages::history::HistorySource as T; fn f(it: &T) { match *it { T::Member {0: _} | T::Peer {0: _} => () } } }
    { use baton_messages::history::HistoryView as T; fn f(it: &T) { match *it { T {first: _, last: _, wanted: _, trouble: _} => () } } }
    { use baton_messages::history::OldBlock as T; fn f(it: &T) { match *it { T {block: _, root: _, record: _} => () } } }
    { use baton_messages::history::Parts as T; fn f(it: &T) { match *it { T::Records {} | T::RecordsAndBlocks {} => () } } }
    { use baton_messages::history::ReadHistory as T; fn f(it: &T) { match *it { T {from: _, down_to: _, parts: _} => () } } }
    { use baton_messages::history::StoreHistory as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::history::VerifiedHistory as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::mutation::Mutation as T; fn f(it: &T) { match *it { T::IgnoreVerdict {} | T::LeadBeforeOwnEntry {} | T::ElectUnasked {} | T::SpeakWhileDiskHangs {} | T::KeepIdentity {} | T::FormAlone {} | T::ExecuteBeforeCommit {} | T::SignBeforeCommit {} | T::EqualTime {} | T::FreeParent {} | T::Register {} | T::ExitOnDemotion {} | T::NoDaFence {} | T::NoGuardFence {} | T::NoTermFence {} | T::NoDaReceipt {} | T::BooleanLeadership {} | T::NoGuard {} | T::GuardAfterSignature {} | T::GuardWithoutSync {} | T::OldKeyAfterRotation {} | T::HangingEngineIsWell {} | T::CommitWithoutQuorum {} | T::AckBeforeSync {} | T::VoteWithoutSync {} | T::CutMatchingEntry {} | T::DrainEarly {} | T::AcceptBeforeSync {} | T::ForgetForwarded {} | T::WindowFromTip {} | T::RetryWithSibling {} | T::PostBeforeExecution {} | T::TellBeforeExecution {} | T::LeadWithoutGuard {} | T::StrangerForEver {} | T::ActivateEarly {} | T::LocalForcedPosition {} | T::UnsignedHeaders {} | T::CursorAhead {} | T::LeadWithoutDa {} | T::ReadBeforeCommitIsKnown {} | T::ReadFromDeposedLeader {} | T::DeafToDenial {} | T::HeadWithoutSync {} | T::SnapshotMisnamed {} | T::SkippedStands {} | T::PositionLater {} | T::ReceiptStays {} | T::WorkLooksHung {} | T::NoTurns {} | T::NoShedding {} | T::ForcedLeftBehind {} | T::PauseOutlivesSnapshot {} | T::QueueWithoutIncoming {} | T::AcceptBeforeQuorum {} | T::QueueLeftBehind {} | T::HandOffUnexecuted {} | T::ExecutedAtCommit {} | T::SnapshotOvertakes {} | T::HeightsNeverPass {} | T::NoSecondOpinion {} | T::SkipAbovePruned {} | T::GapStays {} | T::DeafToEvidence {} | T::AdvancingIsCurrent {} | T::RecentIsCurrent {} | T::BlindAbstains {} | T::TryWhileSearching {} | T::OutlivedProduces {} | T::ResumeUnchecked {} | T::PruneOnHead {} | T::LossUnreported {} | T::GenesisUnchecked {} | T::RecordWithoutCas {} | T::RecordIgnoresLogs {} | T::LeaderCommitsAlone {} | T::RestoredRecordVotes {} | _ => () } } }
    { use baton_messages::p2p::ExchangePeerAddresses as T; fn f(it: &T) { match *it { T {own: _} => () } } }
    { use baton_messages::p2p::FetchByHash as T; fn f(it: &T) { match *it { T {service: _, hash: _} => () } } }
    { use baton_messages::p2p::FetchData as T; fn f(it: &T) { match *it { T {from: _, count: _} => () } } }
    { use baton_messages::p2p::FetchError as T; fn f(it: &T) { match *it { T::NoPeers {} | T::NotFound {asked: _} | T::Busy {limit: _} | T::Failed {0: _} => () } } }
    { use baton_messages::p2p::FetchHead as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::p2p::FetchHeaders as T; fn f(it: &T) { match *it { T {from: _, count: _} => () } } }
    { use baton_messages::p2p::FromPeer as T; fn f(it: &T<()>) { match *it { T {peer: _, item: _} => () } } }
    { use baton_messages::p2p::GetNetInfo as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::p2p::Gossiped as T; fn f(it: &T) { match *it { T {peer: _, publisher: _, item: _} => () } } }
    { use baton_messages::p2p::Item as T; fn f(it: &T) { match *it { T::Header {0: _} | T::Data {0: _} => () } } }
    { use baton_messages::p2p::NetView as T; fn f(it: &T) { match *it { T {id: _, listen_addresses: _, peers: _, waiting_for: _} => () } } }
    { use baton_messages::p2p::NotPublished as T; fn f(it: &T) { match *it { T::StaleGrant {grant: _, term: _} | T::TooLarge {bytes: _, limit: _} | T::NotCommitted {height: _, hash: _} | T::Network {0: _} => () } } }
    { use baton_messages::p2p::Offence as T; fn f(it: &T) { match *it { T::Lie {} | T::Useless {} => () } } }
    { use baton_messages::p2p::PeerChanged as T; fn f(it: &T) { match *it { T {peer: _, connected: _, serving: _} => () } } }
    { use baton_messages::p2p::PeerId as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::p2p::PeerView as T; fn f(it: &T) { match *it { T {id: _, addresses: _, outbound: _, serves: _, subscribed: _, score: _, agent: _} => () } } }
    { use baton_messages::p2p::PublishBlock as T; fn f(it: &T) { match *it { T {grant: _, signed: _, block: _} => () } } }
    { use baton_messages::p2p::PublishTail as T; fn f(it: &T) { match *it { T {grant: _} => () } } }
    { use baton_messages::p2p::ReportPeer as T; fn f(it: &T) { match *it { T {peer: _, offence: _, reason: _} => () } } }
    { use baton_messages::p2p::Verdict as T; fn f(it: &T) { match *it { T::Accept {} | T::Ignore {} | T::Reject {} => () } } }
    { use baton_messages::pace::Step as T; fn f(it: &T) { match *it { T::Disk {} | T::Guard {} | T::Engine {} | T::Signer {} | T::Link {} | _ => () } } }
    { use baton_messages::pace::StepTimed as T; fn f(it: &T) { match *it { T {step: _, took: _, ..} => () } } }
    { use baton_messages::raft::Applied as T; fn f(it: &T) { match *it { T {tip: _} => () } } }
    { use baton_messages::raft::BlocksApplied as T; fn f(it: &T) { match *it { T {blocks: _} => () } } }
    { use baton_messages::raft::Committed as T; fn f(it: &T) { match *it { T {tip: _, index: _} => () } } }
    { use baton_messages::raft::GetRaftView as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::raft::LeadershipChanged as T; fn f(it: &T) { match *it { T {term: _, role: _, leader: _, handed_over: _} => () } } }
    { use baton_messages::raft::LeaseChanged as T; fn f(it: &T) { match *it { T {term: _, held: _} => () } } }
    { use baton_messages::raft::ProposeBlock as T; fn f(it: &T) { match *it { T {grant: _, block: _, tail: _, forced: _} => () } } }
    { use baton_messages::raft::ProposeError as T; fn f(it: &T) { match *it { T::NotLeader {term: _, reason: _} | T::Refused {refusal: _, tip: _} | T::NoQuorum {} | T::NoRoom {0: _} | T::OtherRules {0: _} | T::Unknown {0: _} | T::Stopped {0: _} => () } } }
    { use baton_messages::raft::RaftHealthChanged as T; fn f(it: &T) { match *it { T {trouble: _} => () } } }
    { use baton_messages::raft::RaftView as T; fn f(it: &T) { match *it { T {id: _, role: _, term: _, leader: _, last_log: _, committed: _, applied: _, voters: _, learners: _} => () } } }
    { use baton_messages::raft::Record as T; fn f(it: &T) { match *it { T {grant: _, command: _} => () } } }
    { use baton_messages::raft::Settle as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::raft::TermApplied as T; fn f(it: &T) { match *it { T {term: _, tip: _} => () } } }
    { use baton_messages::reads::AwaitFresh as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::reads::GetReadIndex as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::reads::GetReadsView as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::reads::ReadError as T; fn f(it: &T) { match *it { T::NoLeader {} | T::NoQuorum {} | T::RaftStopped {} | T::NotApplied {applied: _, committed: _} | T::NotExecuted {executed: _, tip: _} | T::TooMany {} | T::NoReply {} => () } } }
    { use baton_messages::reads::ReadMode as T; fn f(it: &T) { match *it { T::Local {} | T::AwaitingVersion {} | T::Consistent {} => () } } }
    { use baton_messages::reads::ReadsView as T; fn f(it: &T) { match *it { T {mode: _, trouble: _} => () } } }
    { use baton_messages::reason::Effect as T; fn f(it: &T) { match *it { T::Stops {} | T::Produces {} | T::Stalls {} | T::TakesOver {} | T::Posts {} | T::Unproven {} | T::Pace {} | T::Votes {} | T::Serves {} | T::Advisory {} | _ => () } } }
    { use baton_messages::reason::Ends as T; fn f(it: &T) { match *it { T::ByItself {} | T::OnRecovery {} | T::OnRepair {} | T::InTime {} | T::Never {} | _ => () } } }
    { use baton_messages::reason::Kind as T; fn f(it: &T) { match *it { T::Raft {} | T::Engine {} | T::Execution {} | T::Disk {} | T::Storage {} | T::Bodies {} | T::Takeover {} | T::Signer {} | T::Guard {} | T::Key {} | T::Progress {} | T::Stalled {} | T::Settings {} | T::Rules {} | T::Witness {} | T::Vote {} | T::Connections {} | T::Majority {} | T::Da {} | T::DaNode {} | T::DaNetwork {} | T::Refused {} | T::Unproven {} | T::Clock {} | T::Slow {} | T::Deadline {} | T::Files {} | T::Fork {} | T::DaLimit {} | T::HeldBack {} | T::Unknown {} | T::DaRead {} | T::DaMove {} | _ => () } } }
    { use baton_messages::reason::Reason as T; fn f(it: &T) { match *it { T {kind: _, text: _, ..} => () } } }
    { use baton_messages::reason::ReasonsFound as T; fn f(it: &T) { match *it { T {kind: _, texts: _, ..} => () } } }
    { use baton_messages::reason::Row as T; fn f(it: &T) { match *it { T {name: _, fallback: _, effects: _, scope: _, ends: _, meaning: _, ..} => () } } }
    { use baton_messages::reason::Scope as T; fn f(it: &T) { match *it { T::Own {} | T::Shared {} | _ => () } } }
    { use baton_messages::relay::Acknowledge as T; fn f(it: &T) { match *it { T::Local {} | T::Quorum {} => () } } }
    { use baton_messages::relay::Acknowledging as T; fn f(it: &T) { match *it { T::Local {} | T::Quorum {} | T::AwaitingVersion {} => () } } }
    { use baton_messages::relay::AdmitPosts as T; fn f(it: &T) { match *it { T {posts: _, checked: _} => () } } }
    { use baton_messages::relay::Admitted as T; fn f(it: &T) { match *it { T {results: _, index: _, tip: _} => () } } }
    { use baton_messages::relay::ProposeQueue as T; fn f(it: &T) { match *it { T {checked: _, entry: _} => () } } }
    { use baton_messages::relay::RelayError as T; fn f(it: &T) { match *it { T::Unsupported {} | T::NoLeader {0: _} | T::TooLarge {bytes: _, limit: _} => () } } }
    { use baton_messages::relay::RelayPosts as T; fn f(it: &T) { match *it { T {posts: _, is_retry: _} => () } } }
    { use baton_messages::relay::RelayedPost as T; fn f(it: &T) { match *it { T {txs: _, since: _, repeats: _} => () } } }
    { use baton_messages::relay::Repeats as T; fn f(it: &T) { match *it { T::Accept {} | T::Refuse {} => () } } }
    { use baton_messages::relay::SendToLeader as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::repair::Repair as T; fn f(it: &T) { match *it { T::Readmit {0: _} | T::Swap {old: _, new: _} | T::Relieve {old: _, new: _} | T::Forget {0: _} | _ => () } } }
    { use baton_messages::repair::RepairMembers as T; fn f(it: &T) { match *it { T {step: _, version: _, ..} => () } } }
    { use baton_messages::report::DaReport as T; fn f(it: &T) { match *it { T {trouble: _, submission: _} => () } } }
    { use baton_messages::report::DaReported as T; fn f(it: &T) { match *it { T {by: _, report: _} => () } } }
    { use baton_messages::report::Outcome as T; fn f(it: &T) { match *it { T::Included {da_height: _, commitments: _} | T::Failed {reason: _, message: _} => () } } }
    { use baton_messages::report::Submission as T; fn f(it: &T) { match *it { T {time: _, lane: _, from: _, to: _, blobs: _, bytes: _, gas_price: _, outcome: _} => () } } }
    { use baton_messages::roster::Roster as T; fn f(it: &T) { match *it { T {revision: _, members: _, is_closed: _, repair_after: _, prefer_after: _, in_maintenance: _, revoked: _, ..} => () } } }
    { use baton_messages::sequencer::AwaitError as T; fn f(it: &T) { match *it { T::Unknown {} | T::Dropped {0: _} | T::TooLong {} | T::Stopping {} | T::TooMany {0: _} => () } } }
    { use baton_messages::sequencer::AwaitTx as T; fn f(it: &T) { match *it { T {hash: _, level: _} => () } } }
    { use baton_messages::sequencer::AwaitTxs as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::sequencer::Batch as T; fn f(it: &T) { match *it { T {txs: _, current: _} => () } } }
    { use baton_messages::sequencer::CheckBacklog as T; fn f(it: &T) { match *it { T {after: _, ..} => () } } }
    { use baton_messages::sequencer::CheckQueued as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::sequencer::CountAccepted as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::sequencer::DropTxs as T; fn f(it: &T) { match *it { T {hashes: _, reason: _} => () } } }
    { use baton_messages::sequencer::DroppedBy as T; fn f(it: &T) { match *it { T::Operator {} | T::App {} | _ => () } } }
    { use baton_messages::sequencer::FindTxs as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::sequencer::Found as T; fn f(it: &T) { match *it { T {places: _, window: _, seen: _} => () } } }
    { use baton_messages::sequencer::GetQueueView as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::sequencer::HoldTxs as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::sequencer::Level as T; fn f(it: &T) { match *it { T::Committed {} | T::Executed {} => () } } }
    { use baton_messages::sequencer::NextBatch as T; fn f(it: &T) { match *it { T {height: _, max_bytes: _} => () } } }
    { use baton_messages::sequencer::Outcome as T; fn f(it: &T) { match *it { T {place: _, result: _} => () } } }
    { use baton_messages::sequencer::PostEach as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::sequencer::PostTxs as T; fn f(it: &T) { match *it { T {txs: _, since: _} => () } } }
    { use baton_messages::sequencer::Posted as T; fn f(it: &T) { match *it { T {receipts: _, since: _} => () } } }
    { use baton_messages::sequencer::QueueChanged as T; fn f(it: &T) { match *it { T::Loaded {0: _} | T::Added {0: _} | T::Scanned {height: _, committed: _} | T::Dropped {0: _} | T::Removed {0: _} | T::Leads {0: _} => () } } }
    { use baton_messages::sequencer::QueueView as T; fn f(it: &T) { match *it { T {txs: _, bytes: _, max_txs: _, max_bytes: _, waiting: _, window: _, acknowledging: _} => () } } }
    { use baton_messages::sequencer::Receipt as T; fn f(it: &T) { match *it { T::Queued {0: _} | T::InChain {0: _, 1: _} | T::Dropped {0: _, 1: _} => () } } }
    { use baton_messages::sequencer::SubmitError as T; fn f(it: &T) { match *it { T::QueueFull {txs: _, bytes: _} | T::TooLarge {bytes: _, limit: _} | T::Empty {} | T::NotReady {0: _} | T::TooOld {since: _, window: _} => () } } }
    { use baton_messages::sequencer::SubmitTxs as T; fn f(it: &T) { match *it { T {txs: _} => () } } }
    { use baton_messages::sequencer::TxsProposed as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::settings::AdoptSettings as T; fn f(it: &T) { match *it { T {name: _, force: _} => () } } }
    { use baton_messages::settings::ClusterSettings as T; fn f(it: &T) { match *it { T {hash: _, values: _, rules: _} => () } } }
    { use baton_messages::settings::Conflict as T; fn f(it: &T) { match *it { T {from: _, difference: _} => () } } }
    { use baton_messages::settings::Difference as T; fn f(it: &T) { match *it { T {name: _, own: _, cluster: _} => () } } }
    { use baton_messages::settings::Rules as T; fn f(it: &T) { match *it { T {fixed: _, forks: _} => () } } }
    { use baton_messages::settings::SettingsEntry as T; fn f(it: &T) { match *it { T {record: _, before: _} => () } } }
    { use baton_messages::settings::SettingsRecord as T; fn f(it: &T) { match *it { T {revision: _, settings: _} => () } } }
    { use baton_messages::signer::CheckGuard as T; fn f(it: &T) { match *it { T {last_block: _, last_signed: _} => () } } }
    { use baton_messages::signer::GetSignerView as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::signer::KeyView as T; fn f(it: &T) { match *it { T {signer: _, needed: _, trouble: _} => () } } }
    { use baton_messages::signer::NoteSigned as T; fn f(it: &T) { match *it { T {signed: _, last_block: _} => () } } }
    { use baton_messages::signer::SignAgain as T; fn f(it: &T) { match *it { T {header: _, child: _} => () } } }
    { use baton_messages::signer::SignData as T; fn f(it: &T) { match *it { T {block: _} => () } } }
    { use baton_messages::signer::SignEnvelope as T; fn f(it: &T) { match *it { T {signed: _} => () } } }
    { use baton_messages::signer::SignError as T; fn f(it: &T) { match *it { T::DoubleSign {height: _, guarded: _, asked: _} | T::BelowGuard {asked: _, guarded: _} | T::Gap {asked: _, guarded: _} | T::NotFollowed {asked: _, guarded: _} | T::StaleGrant {asked: _, seen: _} | T::Guard {0: _} | T::Refused {0: _} | T::Contradiction {0: _} | T::Invalid {0: _} | T::Key {0: _} => () } } }
    { use baton_messages::signer::SignHeader as T; fn f(it: &T) { match *it { T {grant: _, block: _} => () } } }
    { use baton_messages::signer::SignerView as T; fn f(it: &T) { match *it { T {signer: _, guarded: _, refusal: _, keys: _} => () } } }
    { use baton_messages::snapshot::FetchChunk as T; fn f(it: &T) { match *it { T {height: _, index: _, hash: _, attempt: _} => () } } }
    { use baton_messages::snapshot::FindSnapshots as T; fn f(it: &T) { match *it { T {from: _} => () } } }
    { use baton_messages::snapshot::ImportError as T; fn f(it: &T) { match *it { T::Refused {0: _} | T::Engine {0: _} => () } } }
    { use baton_messages::snapshot::ImportState as T; fn f(it: &T) { match *it { T::Begin {0: _} | T::Chunk {0: _} | T::Finish {} => () } } }
    { use baton_messages::snapshot::Manifest as T; fn f(it: &T) { match *it { T {genesis: _, height: _, hash: _, root: _, chunks: _, bytes: _, records: _} => () } } }
    { use baton_messages::snapshot::NoChunk as T; fn f(it: &T) { match *it { T {height: _, index: _} => () } } }
    { use baton_messages::snapshot::Offer as T; fn f(it: &T) { match *it { T {manifest: _, next: _} => () } } }
    { use baton_messages::snapshot::RequireTrial as T; fn f(it: &T) { match *it { T {block: _, root: _, ..} => () } } }
    { use baton_messages::snapshot::SnapshotAnswer as T; fn f(it: &T) { match *it { T::Offers {0: _} | T::Chunk {0: _} | T::Busy {} | T::History {0: _} => () } } }
    { use baton_messages::snapshot::SnapshotRefused as T; fn f(it: &T) { match *it { T {id: _, reason: _} => () } } }
    { use baton_messages::snapshot::SnapshotRequest as T; fn f(it: &T) { match *it { T::Offers {from: _} | T::Chunk {height: _, index: _, hash: _} | T::History {0: _} => () } } }
    { use baton_messages::snapshot::TakeSnapshot as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::status::GetNodeStatus as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::status::NodeChanged as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::status::NodeStatus as T; fn f(it: &T) { match *it { T {tip: _, da: _, store_trouble: _, raft: _, supervisor: _, queue: _, signer: _, cluster: _, reads: _, follow: _, history: _, archive: _} => () } } }
    { use baton_messages::supervisor::CheckAgain as T; fn f(it: &T) { match *it { T {max_block_bytes: _} => () } } }
    { use baton_messages::supervisor::DiskHealthChanged as T; fn f(it: &T) { match *it { T {trouble: _, space: _} => () } } }
    { use baton_messages::supervisor::Eligibility as T; fn f(it: &T) { match *it { T {reasons: _} => () } } }
    { use baton_messages::supervisor::Failover as T; fn f(it: &T) { match *it { T {term: _, cause: _, took_ms: _} => () } } }
    { use baton_messages::supervisor::GetSupervisorView as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::supervisor::IntegrityStop as T; fn f(it: &T) { match *it { T {reason: _} => () } } }
    { use baton_messages::supervisor::LeadershipAudited as T; fn f(it: &T) { match *it { T {term: _, leader: _, cause: _} => () } } }
    { use baton_messages::supervisor::Shutdown as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::supervisor::StartProducing as T; fn f(it: &T) { match *it { T {grant: _} => () } } }
    { use baton_messages::supervisor::StopProducing as T; fn f(it: &T) { match *it { T {reason: _} => () } } }
    { use baton_messages::supervisor::SupervisorView as T; fn f(it: &T) { match *it { T {grant: _, executed: _, eligibility: _, pause: _, paused: _, lease_lapsed: _, caretaker: _, silent: _, hand_over: _, last_failover: _, da_trouble: _} => () } } }
    { use baton_messages::syncer::ExecutionFollowed as T; fn f(it: &T) { match *it { T {height: _, root: _} => () } } }
    { use baton_messages::syncer::ExecutionTrouble as T; fn f(it: &T) { match *it { T {height: _, trouble: _, integrity: _} => () } } }
    { use baton_messages::timing::Latency as T; fn f(it: &T) { match *it { T {samples: _, failures: _, median_us: _, p99_us: _, max_us: _} => () } } }
    { use baton_messages::timing::MeasureTiming as T; fn f(it: &T) { match *it { T {duration: _} => () } } }
    { use baton_messages::timing::Measurement as T; fn f(it: &T) { match *it { T {sync: _, round_trips: _, heartbeat_interval_ms: _, election_timeout_max_ms: _} => () } } }
    { use baton_messages::timing::MemberTiming as T; fn f(it: &T) { match *it { T {name: _, voter: _, outcome: _} => () } } }
    { use baton_messages::timing::Outcome as T; fn f(it: &T) { match *it { T::Measured {0: _} | T::EarlierVersion {} | T::AwaitsUpgrade {} | T::Record {} | T::Failed {0: _} => () } } }
    { use baton_messages::timing::Probe as T; fn f(it: &T) { match *it { T::Measured {0: _} | T::Failed {0: _} => () } } }
    { use baton_messages::timing::TimingError as T; fn f(it: &T) { match *it { T::Duration {} | T::InProgress {} | T::NoCluster {} => () } } }
    { use baton_messages::tips::CheckResume as T; fn f(it: &T) { match *it { T {within: _} => () } } }
    { use baton_messages::tips::DaEvidence as T; fn f(it: &T) { match *it { T {log_end: _, header: _, is_highest: _, is_pending: _, ..} => () } } }
    { use baton_messages::tips::GetDaEvidence as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::tips::HeaderSeen as T; fn f(it: &T) { match *it { T {signed: _, source: _, ..} => () } } }
    { use baton_messages::tips::MemberTip as T; fn f(it: &T) { match *it { T {name: _, is_voter: _, is_witness: _, report: _, evidence: _, ..} => () } } }
    { use baton_messages::tips::SurveyTips as T; fn f(it: &T) { match *it { T {own: _, ..} => () } } }
    { use baton_messages::tips::TipDoubted as T; fn f(it: &T) { match *it { T {reason: _, abstains: _, ..} => () } } }
    { use baton_messages::tips::TipReport as T; fn f(it: &T) { match *it { T {tip: _, block: _, vouches: _, ..} => () } } }
    { use baton_messages::tips::TipSurvey as T; fn f(it: &T) { match *it { T {members: _, leads: _, follows: _, lacks_voters: _, is_isolated: _, is_contradicted: _, is_outlived: _, is_record_unread: _, is_record_ahead: _, removal: _, ..} => () } } }
    { use baton_messages::types::DaHeight as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::types::Grant as T; fn f(it: &T) { match *it { T {term: _} => () } } }
    { use baton_messages::types::Hash as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::types::Height as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::types::LogIndex as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::types::Member as T; fn f(it: &T) { match *it { T {name: _, address: _, storage: _, witness: _} => () } } }
    { use baton_messages::types::MemberId as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::types::Place as T; fn f(it: &T) { match *it { T {height: _, index: _, header_hash: _} => () } } }
    { use baton_messages::types::Role as T; fn f(it: &T) { match *it { T::Learner {} | T::Follower {} | T::Candidate {} | T::Leader {} => () } } }
    { use baton_messages::types::StateRoot as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::types::Term as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::types::Timestamp as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::types::Tip as T; fn f(it: &T) { match *it { T {height: _, hash: _, time: _, term: _} => () } } }
    { use baton_messages::types::Tx as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::wire::WireError as T; fn f(it: &T) { match *it { T::Malformed {what: _, reason: _} | T::Excessive {what: _, reason: _} => () } } }
    { use baton_messages::wire::control::Json as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::wire::control::Nothing as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::wire::control::admin::AddRequest as T; fn f(it: &T) { match *it { T {name: _, address: _, version: _, force: _, dry_run: _, term: _, idempotency_key: _, reason: _} => () } } }
    { use baton_messages::wire::control::admin::AdoptSettingsRequest as T; fn f(it: &T) { match *it { T {name: _, force: _, term: _, idempotency_key: _, reason: _} => () } } }
    { use baton_messages::wire::control::admin::AdoptSettingsResponse as T; fn f(it: &T) { match *it { T {revision: _} => () } } }
    { use baton_messages::wire::control::admin::ChangeResponse as T; fn f(it: &T) { match *it { T {version: _, before: _, after: _} => () } } }
    { use baton_messages::wire::control::admin::Document as T; fn f(it: &T) { match *it { T {document: _} => () } } }
    { use baton_messages::wire::control::admin::DropTransactionsRequest as T; fn f(it: &T) { match *it { T {ids: _, term: _, idempotency_key: _, reason: _} => () } } }
    { use baton_messages::wire::control::admin::ExecuteRequest as T; fn f(it: &T) { match *it { T {command: _, term: _, idempotency_key: _, reason: _} => () } } }
    { use baton_messages::wire::control::admin::ExecuteResponse as T; fn f(it: &T) { match *it { T {answer: _} => () } } }
    { use baton_messages::wire::control::admin::HandOffRequest as T; fn f(it: &T) { match *it { T {to: _, term: _, idempotency_key: _, reason: _} => () } } }
    { use baton_messages::wire::control::admin::HandOffResponse as T; fn f(it: &T) { match *it { T {to: _, term: _} => () } } }
    { use baton_messages::wire::control::admin::ImportTransactionsRequest as T; fn f(it: &T) { match *it { T {txs: _, since: _, term: _, idempotency_key: _, reason: _} => () } } }
    { use baton_messages::wire::control::admin::ListQueueRequest as T; fn f(it: &T) { match *it { T {from: _, limit: _} => () } } }
    { use baton_messages::wire::control::admin::ListQueueResponse as T; fn f(it: &T) { match *it { T {chain_id: _, engine: _, since: _, txs: _, next: _} => () } } }
    { use baton_messages::wire::control::admin::LogLevelRequest as T; fn f(it: &T) { match *it { T {to: _, term: _, idempotency_key: _, reason: _} => () } } }
    { use baton_messages::wire::control::admin::LogLevelResponse as T; fn f(it: &T) { match *it { T {now: _} => () } } }
    { use baton_messages::wire::control::admin::MemberRequest as T; fn f(it: &T) { match *it { T {name: _, version: _, force: _, dry_run: _, term: _, idempotency_key: _, reason: _} => () } } }
    { use baton_messages::wire::control::admin::Members as T; fn f(it: &T) { match *it { T {voters: _, learners: _} => () } } }
    { use baton_messages::wire::control::admin::Outcome as T; fn f(it: &T) { match *it { T {outcome: _, height: _, reason: _} => () } } }
    { use baton_messages::wire::control::admin::Outcomes as T; fn f(it: &T) { match *it { T {outcomes: _} => () } } }
    { use baton_messages::wire::control::admin::PromoteRequest as T; fn f(it: &T) { match *it { T {names: _, version: _, force: _, dry_run: _, term: _, idempotency_key: _, reason: _} => () } } }
    { use baton_messages::wire::control::admin::QueuedTransaction as T; fn f(it: &T) { match *it { T {position: _, tx: _} => () } } }
    { use baton_messages::wire::control::admin::ReplaceRequest as T; fn f(it: &T) { match *it { T {old: _, new: _, version: _, force: _, dry_run: _, term: _, idempotency_key: _, reason: _} => () } } }
    { use baton_messages::wire::control::admin::RepostRequest as T; fn f(it: &T) { match *it { T {from: _, to: _, term: _, idempotency_key: _, reason: _} => () } } }
    { use baton_messages::wire::control::admin::RepostResponse as T; fn f(it: &T) { match *it { T {from: _, to: _} => () } } }
    { use baton_messages::wire::control::admin::Request as T; fn f(it: &T) { match *it { T {term: _, idempotency_key: _, reason: _} => () } } }
    { use baton_messages::wire::control::admin::StopRequest as T; fn f(it: &T) { match *it { T {force: _, term: _, idempotency_key: _, reason: _} => () } } }
    { use baton_messages::wire::control::admin::TakeSnapshotResponse as T; fn f(it: &T) { match *it { T {height: _} => () } } }
    { use baton_messages::wire::control::evnode::CompleteHandoffRequest as T; fn f(it: &T) { match *it { T {handoff_ticket: _, requester: _, idempotency_key: _} => () } } }
    { use baton_messages::wire::control::evnode::CompleteHandoffResponse as T; fn f(it: &T) { match *it { T {activated: _, term: _, r#unsafe: _} => () } } }
    { use baton_messages::wire::control::evnode::HealthResponse as T; fn f(it: &T) { match *it { T {healthy: _, block_height: _, block_hash: _, peer_count: _, da_height: _, last_err: _} => () } } }
    { use baton_messages::wire::control::evnode::LeadershipTerm as T; fn f(it: &T) { match *it { T {term: _, leader_id: _} => () } } }
    { use baton_messages::wire::control::evnode::PrepareHandoffRequest as T; fn f(it: &T) { match *it { T {lease_token: _, target_id: _, reason: _, requester: _, term: _} => () } } }
    { use baton_messages::wire::control::evnode::PrepareHandoffResponse as T; fn f(it: &T) { match *it { T {handoff_ticket: _, term: _, r#unsafe: _, target_id: _} => () } } }
    { use baton_messages::wire::control::evnode::StartSequencerRequest as T; fn f(it: &T) { match *it { T {from_unsafe_head: _, lease_token: _, reason: _, requester: _, term: _, idempotency_key: _} => () } } }
    { use baton_messages::wire::control::evnode::StartSequencerResponse as T; fn f(it: &T) { match *it { T {activated: _, term: _, r#unsafe: _} => () } } }
    { use baton_messages::wire::control::evnode::StatusResponse as T; fn f(it: &T) { match *it { T {sequencer_active: _, build_version: _, leader_hint: _, last_err: _, term: _} => () } } }
    { use baton_messages::wire::control::evnode::StopSequencerRequest as T; fn f(it: &T) { match *it { T {lease_token: _, force: _, reason: _, requester: _, term: _, idempotency_key: _} => () } } }
    { use baton_messages::wire::control::evnode::StopSequencerResponse as T; fn f(it: &T) { match *it { T {stopped: _} => () } } }
    { use baton_messages::wire::control::evnode::UnsafeHead as T; fn f(it: &T) { match *it { T {block_height: _, block_hash: _, timestamp: _} => () } } }
    { use baton_messages::wire::exchange::Framed as T; fn f(it: &T) { match *it { T {message: _, rest: _} => () } } }
    { use baton_messages::wire::exchange::HeaderRequest as T; fn f(it: &T) { match *it { T::Head {} | T::Range {from: _, amount: _} | T::ByHash {0: _} => () } } }
    { use baton_messages::wire::exchange::HeaderResponse as T; fn f(it: &T) { match *it { T {status: _, body: _} => () } } }
    { use baton_messages::wire::exchange::Status as T; fn f(it: &T) { match *it { T::Invalid {} | T::Ok {} | T::NotFound {} => () } } }
    { use baton_messages::wire::executor::ExecuteTxsRequest as T; fn f(it: &T) { match *it { T {block_height: _, timestamp: _, prev_state_root: _, tx_batch: _} => () } } }
    { use baton_messages::wire::executor::ExecuteTxsResponse as T; fn f(it: &T) { match *it { T {updated_state_root: _, max_bytes: _, next_proposer_address: _} => () } } }
    { use baton_messages::wire::executor::FilterTxsRequest as T; fn f(it: &T) { match *it { T {max_bytes: _, max_gas: _, has_force_included_transaction: _, tx_batch: _} => () } } }
    { use baton_messages::wire::executor::FilterTxsResponse as T; fn f(it: &T) { match *it { T {statuses: _} => () } } }
    { use baton_messages::wire::executor::GetExecutionInfoResponse as T; fn f(it: &T) { match *it { T {max_gas: _} => () } } }
    { use baton_messages::wire::executor::GetPositionResponse as T; fn f(it: &T) { match *it { T {height: _, state_root: _, final_height: _} => () } } }
    { use baton_messages::wire::executor::GetTxsResponse as T; fn f(it: &T) { match *it { T {txs: _, tx_batch: _} => () } } }
    { use baton_messages::wire::executor::InitChainRequest as T; fn f(it: &T) { match *it { T {genesis_time: _, initial_height: _, chain_id: _} => () } } }
    { use baton_messages::wire::executor::InitChainResponse as T; fn f(it: &T) { match *it { T {state_root: _} => () } } }
    { use baton_messages::wire::executor::RollbackRequest as T; fn f(it: &T) { match *it { T {height: _} => () } } }
    { use baton_messages::wire::executor::SetFinalRequest as T; fn f(it: &T) { match *it { T {block_height: _} => () } } }
    { use baton_messages::wire::executor::TxBatch as T; fn f(it: &T) { match *it { T {data: _, tx_sizes: _} => () } } }
    { use baton_messages::wire::keys::KeyError as T; fn f(it: &T) { match *it { T::Malformed {0: _} | T::Padded {0: _} | T::Unsupported {0: _} | T::Missing {} | T::Mismatch {} => () } } }
    { use baton_messages::wire::keys::KeyType as T; fn f(it: &T) { match *it { T::Rsa {} | T::Ed25519 {} | T::Secp256k1 {} | T::Ecdsa {} => () } } }
    { use baton_messages::wire::keys::PublicKey as T; fn f(it: &T) { match *it { T {key_type: _, raw: _} => () } } }
    { use baton_messages::wire::lenient::LenientFields as T; fn f(it: &T) { match *it { T {chain_id: _, height: _, time: _, claimed: _} => () } } }
    { use baton_messages::wire::p2p::Service as T; fn f(it: &T) { match *it { T::Headers {} | T::Data {} => () } } }
    { use baton_messages::wire::proto::DaHeaderEnvelope as T; fn f(it: &T) { match *it { T {header: _, signature: _, signer: _, envelope_signature: _} => () } } }
    { use baton_messages::wire::proto::Data as T; fn f(it: &T) { match *it { T {metadata: _, txs: _} => () } } }
    { use baton_messages::wire::proto::Header as T; fn f(it: &T) { match *it { T {version: _, height: _, time: _, last_header_hash: _, data_hash: _, app_hash: _, proposer_address: _, validator_hash: _, chain_id: _, legacy: _, ..} => () } } }
    { use baton_messages::wire::proto::Metadata as T; fn f(it: &T) { match *it { T {chain_id: _, height: _, time: _, last_data_hash: _} => () } } }
    { use baton_messages::wire::proto::P2pData as T; fn f(it: &T) { match *it { T {metadata: _, txs: _, da_height_hint: _} => () } } }
    { use baton_messages::wire::proto::P2pSignedHeader as T; fn f(it: &T) { match *it { T {header: _, signature: _, signer: _, da_height_hint: _} => () } } }
    { use baton_messages::wire::proto::SignedData as T; fn f(it: &T) { match *it { T {data: _, signature: _, signer: _} => () } } }
    { use baton_messages::wire::proto::SignedHeader as T; fn f(it: &T) { match *it { T {header: _, signature: _, signer: _} => () } } }
    { use baton_messages::wire::proto::Signer as T; fn f(it: &T) { match *it { T {address: _, pub_key: _} => () } } }
    { use baton_messages::wire::proto::State as T; fn f(it: &T) { match *it { T {version: _, chain_id: _, initial_height: _, last_block_height: _, last_block_time: _, da_height: _, app_hash: _, last_header_hash: _, next_proposer_address: _} => () } } }
    { use baton_messages::wire::proto::Timestamp as T; fn f(it: &T) { match *it { T {seconds: _, nanos: _} => () } } }
    { use baton_messages::wire::proto::Version as T; fn f(it: &T) { match *it { T {block: _, app: _} => () } } }
    { use baton_messages::wire::records::Batch as T; fn f(it: &T) { match *it { T {txs: _} => () } } }
    { use baton_messages::wire::records::RaftBlockState as T; fn f(it: &T) { match *it { T {height: _, last_submitted_da_header_height: _, last_submitted_da_data_height: _, hash: _, timestamp: _, header: _, data: _} => () } } }
    { use baton_messages::wire::records::SequencerDaCheckpoint as T; fn f(it: &T) { match *it { T {da_height: _, tx_index: _} => () } } }
    { use baton_messages::wire::rpc::Block as T; fn f(it: &T) { match *it { T {header: _, data: _} => () } } }
    { use baton_messages::wire::rpc::Empty as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::wire::rpc::GetBlockRequest as T; fn f(it: &T) { match *it { T {identifier: _} => () } } }
    { use baton_messages::wire::rpc::GetBlockResponse as T; fn f(it: &T) { match *it { T {block: _, header_da_height: _, data_da_height: _} => () } } }
    { use baton_messages::wire::rpc::GetGenesisDaHeightResponse as T; fn f(it: &T) { match *it { T {height: _} => () } } }
    { use baton_messages::wire::rpc::GetHealthResponse as T; fn f(it: &T) { match *it { T {status: _} => () } } }
    { use baton_messages::wire::rpc::GetMetadataRequest as T; fn f(it: &T) { match *it { T {key: _} => () } } }
    { use baton_messages::wire::rpc::GetMetadataResponse as T; fn f(it: &T) { match *it { T {value: _} => () } } }
    { use baton_messages::wire::rpc::GetNamespaceResponse as T; fn f(it: &T) { match *it { T {header_namespace: _, data_namespace: _} => () } } }
    { use baton_messages::wire::rpc::GetNetInfoResponse as T; fn f(it: &T) { match *it { T {net_info: _} => () } } }
    { use baton_messages::wire::rpc::GetP2pStoreInfoResponse as T; fn f(it: &T) { match *it { T {stores: _} => () } } }
    { use baton_messages::wire::rpc::GetPeerInfoResponse as T; fn f(it: &T) { match *it { T {peers: _} => () } } }
    { use baton_messages::wire::rpc::GetPublicResponse as T; fn f(it: &T) { match *it { T {public_key: _} => () } } }
    { use baton_messages::wire::rpc::GetSignerInfoResponse as T; fn f(it: &T) { match *it { T {address: _} => () } } }
    { use baton_messages::wire::rpc::GetStateResponse as T; fn f(it: &T) { match *it { T {state: _} => () } } }
    { use baton_messages::wire::rpc::HealthStatus as T; fn f(it: &T) { match *it { T::Unknown {} | T::Pass {} | T::Warn {} | T::Fail {} => () } } }
    { use baton_messages::wire::rpc::Identifier as T; fn f(it: &T) { match *it { T::Height {0: _} | T::Hash {0: _} => () } } }
    { use baton_messages::wire::rpc::NetInfo as T; fn f(it: &T) { match *it { T {id: _, listen_addresses: _, connected_peers: _} => () } } }
    { use baton_messages::wire::rpc::P2pStoreEntry as T; fn f(it: &T) { match *it { T {height: _, hash: _, time: _} => () } } }
    { use baton_messages::wire::rpc::P2pStoreSnapshot as T; fn f(it: &T) { match *it { T {label: _, height: _, head: _, tail: _} => () } } }
    { use baton_messages::wire::rpc::PeerInfo as T; fn f(it: &T) { match *it { T {id: _, address: _} => () } } }
    { use baton_messages::wire::rpc::SignRequest as T; fn f(it: &T) { match *it { T {message: _} => () } } }
    { use baton_messages::wire::rpc::SignResponse as T; fn f(it: &T) { match *it { T {signature: _} => () } } }
    { use baton_messages::wire::validate::EnvelopeKind as T; fn f(it: &T) { match *it { T::Signed {} | T::Plain {} => () } } }
    { use baton_messages::wire::validate::Invalid as T; fn f(it: &T) { match *it { T::NoProposer {} | T::Time {0: _} | T::FromTheFuture {time: _, now: _, limit: _} | T::NoSignature {} | T::Key {0: _} | T::Address {address: _, expected: _} | T::Proposer {proposer: _, signer: _} | T::NoMetadata {} | T::NoChain {} | T::NoHeight {} | T::NoTransactions {} | T::Metadata {field: _} | T::Commitment {header: _, data: _} | T::Chain {found: _, expected: _} | T::Known {found: _, known: _} | T::Backwards {found: _, known: _} | T::Link {found: _, expected: _} | T::NoEnvelope {} => () } } }
    { use baton_messages::wire::validate::NotNext as T; fn f(it: &T) { match *it { T::Proposer {found: _, expected: _} | T::Chain {found: _, expected: _} | T::Height {found: _, expected: _} | T::Time {found: _, last: _} | T::Parent {found: _, expected: _} | T::StateRoot {found: _, expected: _} => () } } }
    { use baton_messages::wire::validate::Payload as T; fn f(it: &T) { match *it { T::Custom {} | T::Wire {} | T::Legacy {} => () } } }
    { use baton_ports::engine::HintOutcome as T; fn f(it: &T) { match *it { T::Leads {} | T::Missing {} | T::Refused {} | T::Used {} | _ => () } } }
    { use baton_ports::http::Proxy as T; fn f(it: &T) { match *it { T::Never {} | T::UnlessLocal {0: _} | _ => () } } }
    { use baton_signers::Aws as T; fn f(it: &T) { match *it { T {key_id: _, region: _, profile: _, endpoint: _} => () } } }
    { use baton_signers::Error as T; fn f(it: &T) { match *it { T::Settings {0: _} | T::NotBuilt {} | T::Unavailable {0: _} | T::Throttled {0: _} | T::Refused {0: _} => () } } }
    { use baton_signers::Gcp as T; fn f(it: &T) { match *it { T {key_name: _, credentials_file: _, endpoint: _} => () } } }
    { use baton_signers::Grpc as T; fn f(it: &T) { match *it { T {address: _, ca_file: _, cert_file: _, key_file: _} => () } } }
    { use baton_signers::Limits as T; fn f(it: &T) { match *it { T {timeout: _, max_retries: _} => () } } }
    { use baton_signers::Pkcs11 as T; fn f(it: &T) { match *it { T {module: _, token_label: _, key_label: _, key_id: _, pin_file: _} => () } } }
    { use baton_signers::Provider as T; fn f(it: &T) { match *it { T::Vault {0: _} | T::Pkcs11 {0: _} | T::Aws {0: _} | T::Gcp {0: _} | T::Grpc {0: _} => () } } }
    { use baton_signers::Settings as T; fn f(it: &T) { match *it { T {provider: _, limits: _} => () } } }
    { use baton_signers::Vault as T; fn f(it: &T) { match *it { T {address: _, mount: _, key: _, key_version: _, token_file: _, namespace: _, ca_file: _} => () } } }
    { use baton_signers::service::Config as T; fn f(it: &T) { match *it { T {listen: _, metrics_listen: _, tls: _, allowed: _} => () } } }
    { use baton_signers::service::StartError as T; fn f(it: &T) { match *it { T::Tls {0: _} | T::Bind {0: _} => () } } }
    { use baton_signers::service::guard::Defect as T; fn f(it: &T) { match *it { T::Missing {} | T::Replaced {} | T::Prefix {} | T::Size {} | T::Slot {0: _} | T::OtherOwner {} | T::Newer {0: _} => () } } }
    { use baton_signers::service::guard::GuardError as T; fn f(it: &T) { match *it { T::Conflict {height: _, signed: _, requested: _} | T::BelowFloor {height: _, floor: _} | T::Unusable {path: _, defect: _} | T::Lock {0: _} | T::File {0: _} => () } } }
    { use baton_signers::service::guard::HeaderId as T; fn f(it: &T) { match *it { T {height: _, hash: _, parent: _} => () } } }
    { use baton_storage::Accepted as T; fn f(it: &T) { match *it { T {txs: _, checked: _} => () } } }
    { use baton_storage::AppliedEvent as T; fn f(it: &T) { match *it { T {tip: _, index: _, term: _, blocks: _, refused: _} => () } } }
    { use baton_storage::Backfill as T; fn f(it: &T) { match *it { T {block: _, signature: _, da: _} => () } } }
    { use baton_storage::BackfillError as T; fn f(it: &T) { match *it { T::Complete {} | T::NotLinked {height: _, found: _, wanted_height: _, wanted: _} | T::Contradiction {0: _} | T::Store {0: _} => () } } }
    { use baton_storage::Base as T; fn f(it: &T) { match *it { T {height: _, hash: _} => () } } }
    { use baton_storage::Batch as T; fn f(it: &T) { match *it { T {operations: _, only_in: _} => () } } }
    { use baton_storage::ClusterError as T; fn f(it: &T) { match *it { T::Other {here: _, asked: _} | T::Given {0: _} | T::Store {0: _} => () } } }
    { use baton_storage::Completion as T; fn f(it: &T) { match *it { T::Thread {} | T::Inline {} => () } } }
    { use baton_storage::Continuation as T; fn f(it: &T) { match *it { T {forced: _, pause: _, clears_queue: _, ..} => () } } }
    { use baton_storage::Direction as T; fn f(it: &T) { match *it { T::Forward {} | T::Reverse {} => () } } }
    { use baton_storage::Evidence as T; fn f(it: &T) { match *it { T {height: _, first: _, first_from: _, second: _, second_from: _, found: _} => () } } }
    { use baton_storage::Family as T; fn f(it: &T) { match *it { T::Meta {} | T::Log {} | T::Bodies {} | T::Headers {} | T::Index {} | T::Signatures {} | T::DaHeights {} | T::Queue {} | T::KvState {} | T::KvTree {} | T::KvUndo {} | T::KvMeta {} => () } } }
    { use baton_storage::FollowError as T; fn f(it: &T) { match *it { T::HasLog {} | T::HeadersOnly {} | T::WholeBlocks {} | T::Store {0: _} => () } } }
    { use baton_storage::FollowRecord as T; fn f(it: &T) { match *it { T {cursor: _, signer: _, strict_from: _, headers_only: _} => () } } }
    { use baton_storage::HeadError as T; fn f(it: &T) { match *it { T::OtherChain {found: _, wanted: _} | T::Contradiction {0: _} | T::Store {0: _} => () } } }
    { use baton_storage::Identity as T; fn f(it: &T) { match *it { T {storage: _, boot: _, chain_id: _, genesis_hash: _} => () } } }
    { use baton_storage::KeyRange as T; fn f(it: &T) { match *it { T {family: _, from: _, to: _} => () } } }
    { use baton_storage::LaneNotes as T; fn f(it: &T) { match *it { T {submitting: _, lost: _} => () } } }
    { use baton_storage::LeftOut as T; fn f(it: &T) { match *it { T {from: _, to: _, height: _, da_height: _, count: _, txs: _, found: _} => () } } }
    { use baton_storage::LogIdRecord as T; fn f(it: &T) { match *it { T {term: _, index: _} => () } } }
    { use baton_storage::MembersRecord as T; fn f(it: &T) { match *it { T {configs: _, nodes: _} => () } } }
    { use baton_storage::Namespaces as T; fn f(it: &T) { match *it { T {header: _, data: _, forced: _} => () } } }
    { use baton_storage::OpenError as T; fn f(it: &T) { match *it { T::NotInitialised {0: _} | T::AlreadyInitialised {0: _} | T::OtherChain {found: _, wanted: _} | T::NewerFormat {found: _, known: _} | T::NewerEntries {0: _} | T::InUse {0: _} | T::Damaged {0: _} | T::Io {0: _} | T::Checkpoint {0: _} => () } } }
    { use baton_storage::OpenOptions as T; fn f(it: &T) { match *it { T {path: _, chain_id: _, genesis: _, completion: _} => () } } }
    { use baton_storage::Record as T; fn f(it: &T) { match *it { T {family: _, key: _, value: _} => () } } }
    { use baton_storage::RecoverError as T; fn f(it: &T) { match *it { T::NoCluster {} | T::NoMember {} | T::Alone {} | T::Missing {0: _} | T::Membership {0: _} | T::Store {0: _} => () } } }
    { use baton_storage::Replicated as T; fn f(it: &T) { match *it { T {log: _, tip: _, da: _, forced: _, command_version: _, pause: _, shared_queue: _, settings: _, keys: _, membership: _} => () } } }
    { use baton_storage::RestorePoint as T; fn f(it: &T) { match *it { T {height: _, forced: _, pause: _, ..} => () } } }
    { use baton_storage::SharedChange as T; fn f(it: &T) { match *it { T::Added {0: _} | T::Dropped {0: _} => () } } }
    { use baton_storage::SharedTx as T; fn f(it: &T) { match *it { T {number: _, hash: _, tx: _} => () } } }
    { use baton_storage::StateExport as T; fn f(it: &T) { match *it { T {ranges: _, records: _} => () } } }
    { use baton_storage::Stats as T; fn f(it: &T) { match *it { T {fsyncs: _, batches: _, jobs: _, queue_length: _, last_fsync: _, append: _, append_sync: _, apply: _, busy_since: _} => () } } }
    { use baton_storage::StoreError as T; fn f(it: &T) { match *it { T::Io {0: _} | T::Full {0: _} | T::Corrupt {0: _} | T::Newer {0: _} => () } } }
    { use baton_storage::Submitting as T; fn f(it: &T) { match *it { T::Unknown {} | T::No {} | T::Since {0: _} | T::AgainSince {0: _} => () } } }
    { use baton_storage::SurvivorState as T; fn f(it: &T) { match *it { T {last: _, committed: _, above: _, log: _, own: _, others: _} => () } } }
    { use baton_storage::TakeOverError as T; fn f(it: &T) { match *it { T::NotFollowing {} | T::HasLog {} | T::OtherTip {height: _, hash: _, wanted_height: _, wanted: _} | T::Forked {0: _} | T::Missing {0: _} | T::Unsigned {0: _} | T::Membership {0: _} | T::Store {0: _} => () } } }
    { use baton_storage::TypeConfig as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_storage::VoteRecord as T; fn f(it: &T) { match *it { T {term: _, voted_for: _, committed: _} => () } } }
    { use baton_storage::backend::Operation as T; fn f(it: &T) { match *it { T::Put {0: _, 1: _, 2: _} | T::Delete {0: _, 1: _} | T::DeleteRange {0: _, 1: _, 2: _} => () } } }
    { use baton_storage::memory::Effect as T; fn f(it: &T) { match *it { T::BeforeWrite {} | T::AfterWrite {} | T::BeforeSync {} | T::AfterSync {} => () } } }
    { use baton_storage::memory::EffectOutcome as T; fn f(it: &T) { match *it { T::Continue {} | T::PowerOff {} | T::Fail {0: _} => () } } }
    { use baton_storage::memory::Keep as T; fn f(it: &T) { match *it { T::All {} | T::None {} | T::Prefix {0: _} | T::Torn {0: _} => () } } }
    { use baton_storage::snapshots::SnapshotError as T; fn f(it: &T) { match *it { T::Files {0: _} | T::Store {0: _} | T::Pending {0: _} | T::Wrong {height: _, reason: _} => () } } }
    { use baton_storage::snapshots::StoredSnapshot as T; fn f(it: &T) { match *it { T {manifest: _, is_complete: _} => () } } }
    { use baton_storage::verdict::Decision as T; fn f(it: &T) { match *it { T::Commit {0: _} | T::Standing {0: _} | T::Refuse {0: _} => () } } }
    { use baton_web::deadlines::Deadline as T; fn f(it: &T) { match *it { T {kind: _, subject: _, period: _, ..} => () } } }
    { use baton_web::deadlines::Kind as T; fn f(it: &T) { match *it { T::Certificate {} | T::Token {} | T::Funds {} | T::Space {} | _ => () } } }
    { use baton_web::deadlines::Metrics as T; fn f(it: &T) { match *it { T {list: _, maintenance: _, unreadable: _, votes: _, lacks_spare: _, ..} => () } } }
    { use baton_web::pool::PoolGauges as T; fn f(it: &T) { match *it { T {ready_txs: _, waiting_txs: _, oldest_ready_seconds: _, stuck_senders: _} => () } } }
    { use baton_web::pool::PoolStatus as T; fn f(it: &T) { match *it { T {ready_txs: _, waiting_txs: _, oldest_ready_seconds: _, stuck_senders: _, warnings: _} => () } } }
    { use baton_web::spending::Spending as T; fn f(it: &T) { match *it { T {window_seconds: _, cost_tia_per_day: _, gas_price_utia: _, gas_price_assumed: _, fees_per_day: _, coin: _, balance_tia: _, balance_unknown: _, days_left: _, warning: _} => () } } }
    { use signer_fixtures::Fault as T; fn f(it: &T) { match *it { T::None {} | T::Throttle {} | T::Fail {} | T::Deny {} | T::Delay {0: _} | T::Corrupt {} | T::WrongKeyType {} | T::Redirect {} | T::Oversize {} => () } } }
    { use sim::Ack as T; fn f(it: &T) { match *it { T::Unknown {} | T::Accepted {} | T::Committed {0: _} => () } } }
    { use sim::BucketContents as T; fn f(it: &T) { match *it { T {objects: _, hangs: _, fails: _, delays_after: _, disks_are_full: _, cold: _, versions: _, ..} => () } } }
    { use sim::ClusterPlan as T; fn f(it: &T) { match *it { T {way: _, block_time: _, weather: _, snapshot_after: _, keep_entries: _, adjust: _, fsync: _, witness: _, observed: _, command_versions: _, forced_epoch: _, replay_window: _, queue_txs: _, rates_ppm: _, app: _, pools: _, p2p: _, partitions_cut_peers: _, snapshots_every: _, keep_blocks: _, tuning: _, delays_replies: _, readers: _, vote_store: _, keys: _} => () } } }
    { use sim::Cut as T; fn f(it: &T) { match *it { T::Never {} | T::AtEffect {0: _} => () } } }
    { use sim::DaCall as T; fn f(it: &T) { match *it { T::Submit {} | T::GetAll {} | T::Get {} | T::Proof {} | T::Included {} | T::Head {} | T::Header {} | T::Announced {} | _ => () } } }
    { use sim::DaCluster as T; fn f(it: &T) { match *it { T {cluster: _, ..} => () } } }
    { use sim::DaState as T; fn f(it: &T) { match *it { T::Current {} | T::Slow {} | T::RateLimited {} | T::Pruned {} | T::LacksBlock {} | T::Hangs {} | T::Away {} | T::Stuck {} | T::Lagging {} | T::CatchingUp {0: _} | T::Foreign {} | T::Fails {0: _} | T::Peerless {} | _ => () } } }
    { use sim::FollowPlan as T; fn f(it: &T) { match *it { T {machine: _, power: _, limits: _, da_latency: _, reads_da: _, da_cut: _, peers: _, peering: _, clock_offset: _, forced: _, light: _, snapshots_every: _, network: _} => () } } }
    { use sim::FollowingNode as T; fn f(it: &T) { match *it { T {wired: _, metrics: _, ..} => () } } }
    { use sim::KeyFault as T; fn f(it: &T) { match *it { T::Slow {0: _} | T::SlowBackground {0: _} | T::Throttled {0: _} | T::Away {} | T::LosesReplies {} | T::BadSignature {} => () } } }
    { use sim::KeyPlan as T; fn f(it: &T) { match *it { T {external_ms: _, max_message_bytes: _, data_key_from: _, rotations: _, repeats_proposer: _} => () } } }
    { use sim::Machine as T; fn f(it: &T) { match *it { T {disk: _, engine_disk: _, guard: _, snapshots: _, ledger: _, audit: _, oracle: _, genesis: _, app: _, storage: _, lives: _, keys: _, key_service: _, ..} => () } } }
    { use sim::Mishap as T; fn f(it: &T) { match *it { T::LostRequest {} | T::LostReply {} | T::WrongSequence {} | T::Delay {} | _ => () } } }
    { use sim::Peering as T; fn f(it: &T) { match *it { T {net: _, id: _, dials: _} => () } } }
    { use sim::Plan as T; fn f(it: &T) { match *it { T {machine: _, power: _, block_time: _, lazy: _, max_da_backlog: _, da_latency: _, da_cut: _, clock_offset: _, rate: _, execution: _, pool: _, adjust: _, member: _, bootstrap: _, transport: _, snapshot_after: _, keep_entries: _, witness: _, forced: _, replay_window: _, queue_txs: _, peering: _, snapshots_every: _, keep_blocks: _} => () } } }
    { use sim::Rate as T; fn f(it: &T) { match *it { T {ppm: _} => () } } }
    { use sim::RecordFault as T; fn f(it: &T) { match *it { T::Away {} | T::Slow {0: _} | T::Late {0: _} | T::LosesReplies {} | T::ReadOnly {} => () } } }
    { use sim::Rotation as T; fn f(it: &T) { match *it { T {from: _, key: _} => () } } }
    { use sim::Sender as T; fn f(it: &T) { match *it { T::Sitting {0: _} | T::Asking {0: _} | T::Forcing {} | T::Refused {} => () } } }
    { use sim::Sources as T; fn f(it: &T) { match *it { T {peers: _, da: _} => () } } }
    { use sim::Stage as T; fn f(it: &T) { match *it { T {machine: _, store: _, ..} => () } } }
    { use sim::Way as T; fn f(it: &T) { match *it { T::Calls {} | T::Tcp {} => () } } }
    { use sim::Weather as T; fn f(it: &T) { match *it { T {min_ms: _, max_ms: _, lost: _, twice: _, late: _} => () } } }
    { use sim::campaign::Campaign as T; fn f(it: &T) { match *it { T {commit: _, form: _, seeds: _, tally: _, ..} => () } } }
    { use sim::campaign::CampaignError as T; fn f(it: &T) { match *it { T::Io {0: _, 1: _} | T::Format {0: _, 1: _} | T::Other {path: _, found: _, form: _, commit: _} => () } } }
    { use sim::campaign::Failure as T; fn f(it: &T) { match *it { T {seed: _, promise: _, text: _} => () } } }
    { use sim::campaign::Tally as T; fn f(it: &T) { match *it { T {seeds: _, virtual_ms: _, cpu_ms: _, coverage: _, failures: _} => () } } }
    { use sim::campaign::Themes as T; fn f(it: &T) { match *it { T::None {} | T::Mixed {} | T::Only {0: _} | _ => () } } }
    { use sim::evm::EvmChain as T; fn f(it: &T) { match *it { T {} => () } } }
    { use sim::history::Among as T; fn f(it: &T) { match *it { T::All {} | T::Disk {} | T::Guard {} | T::Da {} => () } } }
    { use sim::history::Broken as T; fn f(it: &T) { match *it { T {promise: _, at_ms: _, text: _} => () } } }
    { use sim::history::DaFault as T; fn f(it: &T) { match *it { T::Away {} | T::Slow {0: _} | T::FalseError {} | T::Late {0: _} => () } } }
    { use sim::history::Deed as T; fn f(it: &T) { match *it { T {at_ms: _, what: _} => () } } }
    { use sim::history::DiskFault as T; fn f(it: &T) { match *it { T::Full {} | T::Write {} | T::Sync {} | T::Synced {} | T::Written {} | T::Hang {} | T::Slow {0: _} => () } } }
    { use sim::history::EngineFault as T; fn f(it: &T) { match *it { T::Slow {0: _} | T::Hang {} | T::Away {} | T::Lost {} | T::Picky {} => () } } }
    { use sim::history::Event as T; fn f(it: &T) { match *it { T {at_ms: _, node: _, what: _} => () } } }
    { use sim::history::EventKind as T; fn f(it: &T) { match *it { T::Done {what: _} | T::Over {what: _} | T::Started {boot: _} | T::Ended {reason: _} | T::Voted {term: _, candidate: _} | T::Leads {term: _} | T::Follows {term: _, leader: _} | T::Granted {term: _} | T::GrantEnded {term: _} | T::Committed {height: _, term: _, hash: _, txs: _} | T::Applied {height: _} | T::Signed {height: _, term: _} | T::SignedAgain {height: _} | T::Executed {height: _} | T::Posted {height: _} | T::Included {height: _} | T::Installed {height: _} | T::MembershipApplied {index: _} | T::Refused {by: _, text: _} | T::HandedOff {ok: _, text: _} | T::Level {height: _} | T::Alarm {text: _} | T::Trouble {text: _} | T::RestBegins {} | T::RestEnds {} => () } } }
    { use sim::history::FullDeed as T; fn f(it: &T) { match *it { T::Crash {left: _, down_ms: _} | T::CrashAt {after: _, left: _, down_ms: _} | T::Cut {ways: _, for_ms: _} | T::Freeze {for_ms: _} | T::Disk {fault: _, left: _, for_ms: _} | T::Lie {lie: _, for_ms: _} | T::Scribble {} => () } } }
    { use sim::history::FullNode as T; fn f(it: &T) { match *it { T {sources: _, from_ms: _, light: _} => () } } }
    { use sim::history::History as T; fn f(it: &T) { match *it { T {seed: _, form: _, shape: _, span_ms: _, deeds: _} => () } } }
    { use sim::history::Left as T; fn f(it: &T) { match *it { T::All {} | T::Nothing {} | T::Prefix {0: _} | T::Torn {0: _} => () } } }
    { use sim::history::Lie as T; fn f(it: &T) { match *it { T::Forged {} | T::OtherKey {} | T::OtherData {} | T::Ahead {} | T::Garbage {} | T::Withheld {} | T::Silent {} | T::TooMuch {} | T::RetiredKey {} => () } } }
    { use sim::history::Limits as T; fn f(it: &T) { match *it { T {replay_window: _, queue_txs: _, epoch: _} => () } } }
    { use sim::history::Outcome as T; fn f(it: &T) { match *it { T {broken: _, trace: _, coverage: _, events: _, virtual_time: _} => () } } }
    { use sim::history::Port as T; fn f(it: &T) { match *it { T::Propose {} | T::Record {} | T::Sign {} => () } } }
    { use sim::history::RecordDeed as T; fn f(it: &T) { match *it { T::Fault {node: _, fault: _, for_ms: _} | T::Restore {} | T::Delete {} => () } } }
    { use sim::history::Shape as T; fn f(it: &T) { match *it { T {voters: _, learners: _, witness: _, older: _, block_time_ms: _, snapshot_after: _, keep_entries: _, weather: _, fsync_ms: _, clients: _, client_ms: _, read_ms: _, forced_ms: _, snapshots_every: _, rates_ppm: _, full: _, limits: _, tuning: _, keys: _} => () } } }
    { use sim::history::Situation as T; fn f(it: &T) { match *it { T::CrashBetweenCommitAndSign {} | T::CrashBetweenSignAndDa {} | T::CrashBetweenDaAndRecord {} | T::TornGuard {} | T::TornWrite {} | T::LostWrites {} | T::UnknownCommitted {} | T::UnknownNever {} | T::Flap {} | T::LeaderBehind {} | T::SnapshotInstalled {} | T::GuardRefused {} | T::GuardFenced {} | T::DaFenced {} | T::RaftFenced {} | T::VerdictRefused {} | T::ProposalRefused {} | T::FalseError {} | T::HandedOff {} | T::HandOffAborted {} | T::LeaderInMinority {} | T::DamageRefused {} | T::OldDiskRefused {} | T::DiskFull {} | T::DiskHung {} | T::Slept {} | T::Blackout {} | T::Apart {} | T::MembersChanged {} | T::VersionRaised {} | T::ClocksApart {} | T::FullFromPeers {} | T::FullFromDa {} | T::FullAfterLoss {} | T::FullRefused {} | T::FullBanned {} | T::FullStopped {} | T::FullReopened {} | T::LightLevel {} | T::DaSucceeded {} | T::RemovedRefused {} | T::CrashBetweenSignAndGossip {} | T::CrashBetweenGossipAndDa {} | T::P2pFenced {} | T::ForcedAcrossFailover {} | T::GuardFailed {} | T::KeyFailed {} | T::Rotated {} | T::TxReplaced {} | T::TxExpired {} | T::TxEvicted {} | T::TxNonceUsed {} | T::TxDroppedByLeader {} => () } } }
    { use sim::history::Storm as T; fn f(it: &T) { match *it { T {min_ms: _, max_ms: _, lost: _, twice: _, late: _} => () } } }
    { use sim::history::Strike as T; fn f(it: &T) { match *it { T::Crash {0: _} | T::Isolate {} | T::Freeze {} | T::Disk {0: _} | T::Engine {0: _} | T::Guard {} => () } } }
    { use sim::history::Trigger as T; fn f(it: &T) { match *it { T::Started {} | T::Voted {} | T::Elected {} | T::Granted {} | T::GrantEnded {} | T::Signed {} | T::SnapshotInstalled {} | T::MembershipApplied {} | T::StoreFailed {} | T::StoreReopened {} => () } } }
    { use sim::history::Tuning as T; fn f(it: &T) { match *it { T {signs_ahead: _, append_bytes: _, quorum_nodes: _} => () } } }
    { use sim::history::What as T; fn f(it: &T) { match *it { T::Crash {node: _, left: _, down_ms: _} | T::CrashAt {node: _, among: _, after: _, left: _, down_ms: _} | T::Blackout {left: _, down_ms: _, apart_ms: _} | T::Apart {for_ms: _} | T::Partition {away: _, for_ms: _} | T::CutOneWay {from: _, to: _, for_ms: _} | T::Hold {from: _, to: _, for_ms: _} | T::Weather {storm: _, for_ms: _} | T::Freeze {node: _, for_ms: _} | T::Clock {node: _, by_ms: _} | T::Disk {node: _, fault: _, for_ms: _} | T::Flip {node: _, pick: _, down_ms: _} | T::Wipe {node: _, down_ms: _} | T::Restore {node: _, age_ms: _, down_ms: _} | T::Twin {node: _, for_ms: _} | T::Engine {node: _, fault: _, for_ms: _} | T::Da {fault: _, for_ms: _} | T::DaOf {node: _, for_ms: _} | T::Guard {node: _, for_ms: _} | T::Join {} | T::Promote {node: _} | T::Demote {node: _} | T::Remove {node: _} | T::Replace {node: _} | T::Transfer {to: _} | T::HandOff {to: _} | T::Pause {for_ms: _} | T::Upgrade {node: _, down_ms: _} | T::Stray {for_ms: _} | T::WrongCluster {for_ms: _} | T::Full {0: _} | T::Stale {} | T::On {trigger: _, after_ms: _, strike: _, for_ms: _} | T::Delay {node: _, port: _, by_ms: _, for_ms: _} | T::Burst {node: _, txs: _, bytes: _} | T::ForcedBurst {txs: _, bytes: _} | T::Broadcast {apart_ms: _} | T::Rejected {node: _} | T::PostedAndForced {node: _} | T::LowSpace {node: _, for_ms: _} | T::Record {0: _} | T::Key {node: _, fault: _, for_ms: _} => () } } }
    { use sim::history::Who as T; fn f(it: &T) { match *it { T::Node {0: _} | T::Leader {} | T::Follower {0: _} => () } } }
    { use sim::kind::Chains as T; fn f(it: &T) { match *it { T::KeyValue {} | T::Ethereum {} | T::Mixed {} | _ => () } } }
    { use sim::kind::Kind as T; fn f(it: &T) { match *it { T {is_ethereum: _, form: _, ..} => () } } }
    { use sim::mutants::Hunt as T; fn f(it: &T) { match *it { T {mutation: _, found: _, unnoticed: _} => () } } }
    { use sim::prelude::Idle as T; fn f(it: &T) { match *it { T {} => () } } }
    { use sim::process::Apart as T; fn f(it: &T) { match *it { T::Inside {} | T::Done {} => () } } }
    { use sim::process::Browser as T; fn f(it: &T) { match *it { T {problems: _, ..} => () } } }
    { use sim::process::DaNetwork as T; fn f(it: &T) { match *it { T {url: _, read_token: _, write_token: _, accounts: _, block_time: _, ..} => () } } }
    { use sim::process::Devnet as T; fn f(it: &T) { match *it { T {child: _, ..} => () } } }
    { use sim::process::EthCluster as T; fn f(it: &T) { match *it { T {members: _, eth: _, ..} => () } } }
    { use sim::process::EthError as T; fn f(it: &T) { match *it { T {code: _, message: _} => () } } }
    { use sim::process::Follower as T; fn f(it: &T) { match *it { T {home: _, ..} => () } } }
    { use sim::process::Footprint as T; fn f(it: &T) { match *it { T {memory: _, files: _, threads: _} => () } } }
    { use sim::process::Found as T; fn f(it: &T) { match *it { T {blocks: _, txs: _, acknowledged: _, signed: _, blobs: _, times: _} => () } } }
    { use sim::process::Haproxy as T; fn f(it: &T) { match *it { T {eth: _, ..} => () } } }
    { use sim::process::Members as T; fn f(it: &T) { match *it { T {oracle: _, ..} => () } } }
    { use sim::process::Site as T; fn f(it: &T) { match *it { T {home: _, oracle: _, ..} => () } } }
    { use sim::process::StoreKind as T; fn f(it: &T) { match *it { T::Etcd {} | T::Kubernetes {} => () } } }
    { use sim::process::Weather as T; fn f(it: &T) { match *it { T {cut: _, deaf: _, mute: _, delay: _, loss: _} => () } } }
    { use sim::process::Wish as T; fn f(it: &T) { match *it { T {first: _, later: _, witnesses: _, links: _, tls: _, apart: _, program: _, flags: _, genesis_flags: _, env: _} => () } } }
    { use sim::themes::Injected as T; fn f(it: &T) { match *it { T {number: _, at_ms: _, text: _, ..} => () } } }
    { use sim::themes::Report as T; fn f(it: &T) { match *it { T {broken: _, faults: _, coverage: _, virtual_time: _, ..} => () } } }
    { use sim::themes::Theme as T; fn f(it: &T) { match *it { T::Da {} | T::Sick {} | T::Spare {} | T::Overload {} | T::Archive {} | T::Flood {} | T::Lazy {} | T::Lasting {} | T::Floor {} | T::Posting {} | _ => () } } }
    { use sim::themes::Themed as T; fn f(it: &T) { match *it { T {theme: _, seed: _, omitted: _, ..} => () } } }
};

#[rustfmt::skip]
#[allow(unused)]
const _: () = {
    { use baton_evm::rpc::{Api, CallLimits, Config, Server, Submission, clients, error, forward, front, history, pending, server}; }
    { use baton_evm::rpc::clients::{ClientLimits, Network}; }
    { use baton_evm::rpc::error::{RpcError}; }
    { use baton_evm::rpc::forward::{Forward, Member, NoAnswer, Posted}; }
    { use baton_evm::rpc::front::{REQUEST_HEADER}; }
    { use baton_evm::rpc::history::{Config}; }
    { use baton_evm::rpc::pending::{follow_member}; }
    { use baton_evm::rpc::server::{FORWARDED, Server}; }
    { use baton_actors::barrier::Config as T; fn f(it: &T) { match *it { T {timeout: _, max_waiting: _} => () } } }
    { use baton_actors::barrier::Links as T; fn f(it: &T) { match *it { T {read_index: _, position: _} => () } } }
    { use baton_actors::barrier::Metrics as T; fn f(it: &T) { match *it { T {wait: _, rounds: _, ..} => () } } }
    { use baton_actors::da::Config as T; fn f(it: &T) { match *it { T {request_timeout: _, submits_in_flight: _, reads_in_flight: _, block_time: _} => () } } }
    { use baton_actors::da::FailureLabels as T; fn f(it: &T) { match *it { T {request: _, reason: _} => () } } }
    { use baton_actors::da::Metrics as T; fn f(it: &T) { match *it { T {in_flight: _, failures: _, seconds: _, block_time: _, accounts: _} => () } } }
    { use baton_actors::da::Proof as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_actors::da::RequestLabels as T; fn f(it: &T) { match *it { T {request: _} => () } } }
    { use baton_actors::da::accounts::AccountLabel as T; fn f(it: &T) { match *it { T {account: _} => () } } }
    { use baton_actors::da::accounts::Metrics as T; fn f(it: &T) { match *it { T {submissions: _, refusals: _, in_flight: _} => () } } }
    { use baton_actors::da::accounts::Outcome as T; fn f(it: &T) { match *it { T::Taken {} | T::Failed {} | T::Refused {} | T::Unknown {} => () } } }
    { use baton_actors::da::accounts::Turn as T; fn f(it: &T) { match *it { T {address: _, ..} => () } } }
    { use baton_actors::da::celestia::BalanceError as T; fn f(it: &T) { match *it { T::Unsupported {} | T::NoAddress {} | T::Malformed {} | T::Failed {0: _} => () } } }
    { use baton_actors::da::celestia::Config as T; fn f(it: &T) { match *it { T {address: _, auth_token: _, request_timeout: _, submit_options: _, signing_addresses: _, submits_per_account: _, max_answer: _} => () } } }
    { use baton_actors::da::celestia::ConfigError as T; fn f(it: &T) { match *it { T::Address {address: _, reason: _} | T::AuthToken {} | T::Http {0: _} => () } } }
    { use baton_actors::da::celestia::DaEvent as T; fn f(it: &T) { match *it { T {height: _, blobs: _, time: _} => () } } }
    { use baton_actors::da::celestia::SubmitOptions as T; fn f(it: &T) { match *it { T {gas_price: _, is_gas_price_set: _, max_gas_price: _, gas: _, tx_priority: _, key_name: _, signer_address: _, fee_granter_address: _} => () } } }
    { use baton_actors::da::json::BlobJson as T; fn f(it: &T) { match *it { T {namespace: _, data: _, share_version: _, commitment: _, index: _, signer: _} => () } } }
    { use baton_actors::da::json::CommitmentJson as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_actors::da::json::NamespaceJson as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_actors::da::json::SubmissionJson as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_actors::da::json::SubscriptionJson as T; fn f(it: &T) { match *it { T {blobs: _, height: _, header: _} => () } } }
    { use baton_actors::da_cost::Pricing as T; fn f(it: &T) { match *it { T {gas_price: _, gas_limit: _} => () } } }
    { use baton_actors::da_cost::Rates as T; fn f(it: &T) { match *it { T {window: _, tia_per_day: _, fees_per_day: _} => () } } }
    { use baton_actors::da_retriever::Config as T; fn f(it: &T) { match *it { T {chain_id: _, proposer: _, header_namespace: _, data_namespace: _, from: _, max_blob: _, in_flight: _, together: _, da_block_time: _, reply_within: _, taken_within: _} => () } } }
    { use baton_actors::da_retriever::Kind as T; fn f(it: &T) { match *it { T {kind: _} => () } } }
    { use baton_actors::da_retriever::Links as T; fn f(it: &T) { match *it { T {get: _, head: _, announced: _, offer: _, state: _} => () } } }
    { use baton_actors::da_retriever::Metrics as T; fn f(it: &T) { match *it { T {next: _, head: _, heights: _, blobs: _, failures: _, rereads: _, hints: _} => () } } }
    { use baton_actors::da_retriever::decode::Found as T; fn f(it: &T) { match *it { T::Piece {0: _} | T::Foreign {0: _} => () } } }
    { use baton_actors::da_submitter::BatchLabel as T; fn f(it: &T) { match *it { T {reason: _} => () } } }
    { use baton_actors::da_submitter::Config as T; fn f(it: &T) { match *it { T {header_namespace: _, data_namespace: _, signer: _, data_key_from: _, batching: _, max_bytes: _, max_blobs: _, interval: _, da_block_time: _, submit_within: _, reply_within: _, pool_blocks: _, gas_price: _} => () } } }
    { use baton_actors::da_submitter::FailureLabel as T; fn f(it: &T) { match *it { T {reason: _} => () } } }
    { use baton_actors::da_submitter::Links as T; fn f(it: &T) { match *it { T {submit: _, get: _, head: _, sign_envelope: _, sign_data: _, position: _, record: _, state: _, report: _} => () } } }
    { use baton_actors::da_submitter::Metrics as T; fn f(it: &T) { match *it { T {pending: _, resends: _, failures: _, last_failure: _, blobs: _, bytes: _, found: _, batches: _} => () } } }
    { use baton_actors::da_submitter::batching::Batching as T; fn f(it: &T) { match *it { T {strategy: _, enough_bytes: _, max_delay: _, min_items: _, most_waiting: _} => () } } }
    { use baton_actors::da_submitter::batching::PendingBlocks as T; fn f(it: &T) { match *it { T {heights: _, blobs: _, bytes: _, since_last: _, behind: _, paused: _} => () } } }
    { use baton_actors::da_submitter::batching::Reason as T; fn f(it: &T) { match *it { T::Immediate {} | T::Size {} | T::Time {} | T::Backlog {} | T::Pause {} | T::Empty {} => () } } }
    { use baton_actors::da_submitter::batching::Strategy as T; fn f(it: &T) { match *it { T::Immediate {} | T::Size {} | T::Time {} | T::Adaptive {} => () } } }
    { use baton_actors::da_submitter::posting::Error as T; fn f(it: &T) { match *it { T::NoReply {callee: _, source: _} | T::Da {0: _} | T::Sign {0: _} | T::Record {0: _} | T::Engine {0: _} | T::Store {0: _} => () } } }
    { use baton_actors::da_submitter::posting::Failed as T; fn f(it: &T) { match *it { T {error: _, sent: _} => () } } }
    { use baton_actors::da_submitter::posting::Posted as T; fn f(it: &T) { match *it { T::Nothing {} | T::Searched {found: _, to: _, head: _, missing: _} | T::Verified {lost: _} | T::Unverified {0: _} | T::Range {range: _, blobs: _, bytes: _, commitments: _, full: _, went_back: _} => () } } }
    { use baton_actors::da_submitter::posting::Sent as T; fn f(it: &T) { match *it { T {since: _, first: _, last: _, blobs: _, bytes: _} => () } } }
    { use baton_actors::da_submitter::posting::Target as T; fn f(it: &T) { match *it { T::Next {} | T::Lost {0: _, 1: _} => () } } }
    { use baton_actors::engine::Config as T; fn f(it: &T) { match *it { T {call_timeout: _, max_waiting: _, results_kept: _, hints: _} => () } } }
    { use baton_actors::engine::ImportProgress as T; fn f(it: &T) { match *it { T::More {} | T::Done {0: _} => () } } }
    { use baton_actors::engine::ImportStep as T; fn f(it: &T) { match *it { T::Begin {} | T::Records {0: _} | T::Finish {} => () } } }
    { use baton_actors::engine::Links as T; fn f(it: &T) { match *it { T {executed: _, health: _, hints: _} => () } } }
    { use baton_actors::engine::Metrics as T; fn f(it: &T) { match *it { T {height: _, blocks: _, applied: _, skipped: _, duration: _, waiting: _, refused: _, healthy: _, lost: _, snapshot: _, snapshots_wrong: _, hints_used: _, hints_missing: _, hints_refused: _} => () } } }
    { use baton_actors::engine::SnapshotPlan as T; fn f(it: &T) { match *it { T {snapshots: _, staging: _, store: _, signer: _, every: _} => () } } }
    { use baton_actors::engine::kv::Config as T; fn f(it: &T) { match *it { T {roots: _, undo_blocks: _, pool: _} => () } } }
    { use baton_actors::engine::kv::Listing as T; fn f(it: &T) { match *it { T {entries: _, truncated: _} => () } } }
    { use baton_actors::engine::kv::OpenError as T; fn f(it: &T) { match *it { T::Engine {0: _} | T::Roots {has: _, set: _} => () } } }
    { use baton_actors::engine::kv::PoolLimits as T; fn f(it: &T) { match *it { T {txs: _, bytes: _, tx_bytes: _, max_age: _, remembered: _} => () } } }
    { use baton_actors::engine::kv::Roots as T; fn f(it: &T) { match *it { T::Tree {} | T::Testapp {} => () } } }
    { use baton_actors::engine::kv::Stats as T; fn f(it: &T) { match *it { T {height: _, blocks: _, txs: _} => () } } }
    { use baton_actors::executor::Config as T; fn f(it: &T) { match *it { T {block_time: _, lazy: _, lazy_interval: _, max_bytes: _, max_da_backlog: _, max_da_bytes: _, reply_within: _, retry_after: _, record_signature_after: _, signs_ahead: _, max_unsigned: _, rising_seconds: _} => () } } }
    { use baton_actors::executor::Error as T; fn f(it: &T) { match *it { T::NoReply {callee: _, source: _} | T::SequencerBehind {0: _} | T::EngineNotLevel {engine: _, tip: _} | T::Engine {0: _} | T::Propose {0: _} | T::Store {0: _} | T::ForcedInclusion {0: _} | T::MissingKey {0: _} => () } } }
    { use baton_actors::executor::Inbox as T; fn f(it: &T) { match *it { T {next: _, read: _, every: _} => () } } }
    { use baton_actors::executor::Links as T; fn f(it: &T) { match *it { T {next_batch: _, await_txs: _, drop_txs: _, hold_txs: _, filter: _, build: _, position: _, next_proposer: _, execute: _, settle: _, propose: _, record: _, note_signed: _, check_guard: _, sign: _, sign_again: _, signer_view: _, production: _, integrity_stop: _, publish: _, inbox: _} => () } } }
    { use baton_actors::executor::Metrics as T; fn f(it: &T) { match *it { T {last_height: _, last_txs: _, last_bytes: _, blocks: _, txs: _, txs_per_block: _, operations: _, commit: _, execution: _, signing: _, unknown: _, failures: _} => () } } }
    { use baton_actors::executor::Operation as T; fn f(it: &T) { match *it { T {operation: _} => () } } }
    { use baton_actors::executor::Publish as T; fn f(it: &T) { match *it { T {block: _, tail: _} => () } } }
    { use baton_actors::executor::build::Filtered as T; fn f(it: &T) { match *it { T {take: _, hold: _, remove: _, forced: _, forced_out: _} => () } } }
    { use baton_actors::history::Config as T; fn f(it: &T) { match *it { T {keep_blocks: _, signer: _} => () } } }
    { use baton_actors::history::EngineLinks as T; fn f(it: &T) { match *it { T {get: _, store: _} => () } } }
    { use baton_actors::history::Links as T; fn f(it: &T) { match *it { T {engine: _, fetch: _, report: _, integrity_stop: _} => () } } }
    { use baton_actors::history::Metrics as T; fn f(it: &T) { match *it { T {first: _, left: _, blocks: _, failures: _} => () } } }
    { use baton_actors::inbox::Config as T; fn f(it: &T) { match *it { T {namespace: _, max_tx_bytes: _, max_bytes: _, max_txs: _, da_block_time: _, reply_within: _} => () } } }
    { use baton_actors::inbox::Links as T; fn f(it: &T) { match *it { T {get: _, head: _} => () } } }
    { use baton_actors::inbox::Metrics as T; fn f(it: &T) { match *it { T {position: _, next: _, head: _, waiting: _, waiting_bytes: _, skipped: _, failures: _, behind: _, grace_used: _} => () } } }
    { use baton_actors::journal::Event as T; fn f(it: &T) { match *it { T::Block {height: _, hash: _, term: _, index: _} | T::Unrecorded {from: _, to: _} | T::Leadership {term: _, leader: _, cause: _} | T::Members {version: _, joint: _, voters: _, learners: _} | T::Command {command: _, principal: _, via: _, requester: _, outcome: _} | T::HandshakeRefused {address: _, name: _, cause: _, reason: _} | T::Fork {height: _, reason: _} => () } } }
    { use baton_actors::journal::GetRecent as T; fn f(it: &T) { match *it { T {seen: _} => () } } }
    { use baton_actors::journal::Leadership as T; fn f(it: &T) { match *it { T {term: _, leader: _, since: _, before: _, cause: _, takeover: _} => () } } }
    { use baton_actors::journal::Line as T; fn f(it: &T) { match *it { T {time: _, event: _} => () } } }
    { use baton_actors::journal::Lists as T; fn f(it: &T) { match *it { T {events: _, submissions: _} => () } } }
    { use baton_actors::journal::Metrics as T; fn f(it: &T) { match *it { T {lines: _, failed: _, filled: _} => () } } }
    { use baton_actors::journal::Posted as T; fn f(it: &T) { match *it { T {by: _, submission: _, attempts: _} => () } } }
    { use baton_actors::journal::RecentView as T; fn f(it: &T) { match *it { T {version: _, leadership: _, lists: _} => () } } }
    { use baton_actors::journal::Takeover as T; fn f(it: &T) { match *it { T {term: _, height: _, time: _, gap_ms: _} => () } } }
    { use baton_actors::key_tracker::Config as T; fn f(it: &T) { match *it { T {reply_within: _, usable_from: _, stored: _} => () } } }
    { use baton_actors::key_tracker::Links as T; fn f(it: &T) { match *it { T {signer_view: _, next_proposer: _, survey: _} => () } } }
    { use baton_actors::lookout::Metrics as T; fn f(it: &T) { match *it { T {confirmed: _, forked: _} => () } } }
    { use baton_actors::lookout::Setup as T; fn f(it: &T) { match *it { T {waits_for_da: _, trusted_tip: _, metrics: _, forks: _, audit: _, ..} => () } } }
    { use baton_actors::members::admit::Denial as T; fn f(it: &T) { match *it { T::Malformed {} | T::OtherCluster {} | T::Stranger {} | T::NotVoter {} | T::Impostor {} | T::Reverted {} | T::Stopped {} | T::Busy {} => () } } }
    { use baton_actors::members::admit::LocalState as T; fn f(it: &T) { match *it { T {cluster: _, initialised: _, membership: _, leads: _} => () } } }
    { use baton_actors::members::admit::MemberStatus as T; fn f(it: &T) { match *it { T::Voter {} | T::Learner {} | T::Stranger {} => () } } }
    { use baton_actors::members::head_parts::HeadPart as T; fn f(it: &T) { match *it { T {hash: _, total: _, offset: _, bytes: _} => () } } }
    { use baton_actors::members::history::ServedHistory as T; fn f(it: &T) { match *it { T {read: _, view: _} => () } } }
    { use baton_actors::members::metrics::Failure as T; fn f(it: &T) { match *it { T {member: _, class: _, cause: _} => () } } }
    { use baton_actors::members::metrics::Metrics as T; fn f(it: &T) { match *it { T {last_log: _, committed: _, applied: _, purged: _, voters: _, learners: _, command_version: _, fenced: _, refused: _, reopened: _, reverted: _, rebuilt: _, patience: _, elections: _, leader_changes: _, snapshots_sent: _, snapshots_installed: _, snapshot_index: _, forwarded: _, forwarded_here: _, blocks_served: _, conditions_dropped: _, record_usable: _, record_asked: _, record_writes: _, record_failures: _, commit: _, apply: _, append: _, lag: _, matched: _, last_contact: _, failures: _, denied: _, ..} => () } } }
    { use baton_actors::members::metrics::Peer as T; fn f(it: &T) { match *it { T {member: _} => () } } }
    { use baton_actors::members::metrics::Refused as T; fn f(it: &T) { match *it { T {cause: _} => () } } }
    { use baton_actors::members::pausing::Refusal as T; fn f(it: &T) { match *it { T::Version {0: _} | T::Unreported {0: _} | T::TooLong {} => () } } }
    { use baton_actors::members::transport::CallError as T; fn f(it: &T) { match *it { T::Unreachable {0: _} | T::TimedOut {0: _} | T::Refused {0: _} | T::Outlived {0: _} | T::Denied {0: _} | T::TooLarge {bytes: _, limit: _} => () } } }
    { use baton_actors::members::transport::Caller as T; fn f(it: &T) { match *it { T {id: _, name: _, storage: _, boot: _, cluster: _} => () } } }
    { use baton_actors::members::transport::Class as T; fn f(it: &T) { match *it { T::Urgent {} | T::Append {} | T::Bulk {} => () } } }
    { use baton_actors::members::transport::NoTransport as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_actors::members::validate::Fault as T; fn f(it: &T) { match *it { T::Term {term: _, known: _} | T::Elected {} | T::NotElected {0: _} | T::Gap {found: _, expected: _} | T::TermFalls {0: _} | T::FutureTerm {entry: _, term: _, sender: _} | T::Index {entry: _, index: _} | T::Contradiction {covered: _, committed: _} => () } } }
    { use baton_actors::members::validate::Known as T; fn f(it: &T) { match *it { T {term: _, committed: _} => () } } }
    { use baton_actors::members::wire::Answer as T; fn f(it: &T) { match *it { T::Vote {vote: _, granted: _, last: _} | T::Append {0: _} | T::Snapshot {0: _} | T::Transfer {0: _} | T::Taken {} | T::Forward {0: _} | T::Fetch {0: _} | T::Identity {0: _} | T::Join {0: _} | T::Pause {0: _} | T::Accepted {0: _} | T::DaHead {0: _} | T::Settings {0: _} | T::Offers {0: _} | T::Chunk {0: _} | T::Admit {0: _} | T::App {0: _} | T::History {0: _} | T::HistoryView {0: _} | T::ReadIndex {0: _} | T::ClusterSettings {0: _} | T::Denied {denial: _, reason: _} | T::Timing {0: _} | T::Control {0: _} | T::Keys {keys: _, known: _} => () } } }
    { use baton_actors::members::wire::Append as T; fn f(it: &T) { match *it { T {vote: _, previous: _, committed: _, entries: _} => () } } }
    { use baton_actors::members::wire::Appended as T; fn f(it: &T) { match *it { T::Success {} | T::Partial {0: _} | T::Conflict {} | T::HigherVote {0: _} => () } } }
    { use baton_actors::members::wire::Ballot as T; fn f(it: &T) { match *it { T {vote: _, last: _, transfer: _} => () } } }
    { use baton_actors::members::wire::Call as T; fn f(it: &T) { match *it { T::Vote {0: _} | T::PreVote {0: _} | T::Append {0: _} | T::Snapshot {vote: _, head: _} | T::Transfer {from: _, to: _, last: _} | T::SnapshotPart {vote: _, part: _} => () } } }
    { use baton_actors::members::wire::Commit as T; fn f(it: &T) { match *it { T {id: _, voters: _} => () } } }
    { use baton_actors::members::wire::Content as T; fn f(it: &T) { match *it { T::Blank {} | T::Membership {0: _} | T::Command {0: _} => () } } }
    { use baton_actors::members::wire::Identity as T; fn f(it: &T) { match *it { T {member: _, cluster: _, initialised: _, leader: _, forming: _} => () } } }
    { use baton_actors::members::wire::JoinRefusal as T; fn f(it: &T) { match *it { T::NotLeader {0: _} | T::Later {0: _} | T::Refused {0: _} => () } } }
    { use baton_actors::members::wire::RaftCall as T; fn f(it: &T) { match *it { T {cluster: _, call: _} => () } } }
    { use baton_actors::members::wire::ReadReport as T; fn f(it: &T) { match *it { T {vote: _, commit: _} => () } } }
    { use baton_actors::members::wire::Record as T; fn f(it: &T) { match *it { T {id: _, content: _} => () } } }
    { use baton_actors::members::wire::Request as T; fn f(it: &T) { match *it { T::Raft {0: _} | T::Condition {0: _} | T::Forward {txs: _, checked: _} | T::Fetch {from: _, hash: _, max_bytes: _, down_to: _} | T::Identify {} | T::Join {member: _} | T::Pause {reason: _} | T::Peer {address: _} | T::Accepted {} | T::DaHead {} | T::Report {0: _} | T::Settings {} | T::Offers {from: _} | T::Chunk {height: _, index: _, hash: _} | T::Reserved {} | T::Hint {0: _} | T::Admit {0: _} | T::App {0: _} | T::History {0: _} | T::HistoryView {} | T::ReadIndex {} | T::ClusterSettings {} | T::Status {0: _, 1: _} | T::Timing {millis: _} | T::Control {0: _} | T::Keys {} => () } } }
    { use baton_actors::members::wire::TransferRefusal as T; fn f(it: &T) { match *it { T::VoteChanged {expected: _, actual: _} | T::NotFlushed {expected: _, actual: _} => () } } }
    { use baton_actors::notary::Config as T; fn f(it: &T) { match *it { T {interval: _, reply_within: _} => () } } }
    { use baton_actors::notary::Links as T; fn f(it: &T) { match *it { T {note_signed: _, integrity_stop: _} => () } } }
    { use baton_actors::observer::Links as T; fn f(it: &T) { match *it { T {integrity_stop: _} => () } } }
    { use baton_actors::p2p::Config as T; fn f(it: &T) { match *it { T {id: _, seeds: _, blocked: _, signer: _, peers: _, range: _, max_fetches: _, tail: _, judge_within: _, remember: _, wanted_peers: _, discover_every: _, meet_every: _, snapshots: _} => () } } }
    { use baton_actors::p2p::Links as T; fn f(it: &T) { match *it { T {gossiped: _, peers: _, members: _} => () } } }
    { use baton_actors::p2p::Metrics as T; fn f(it: &T) { match *it { T {peers: _, serving: _, banned: _, bans: _, gossip: _, judging: _, published: _, too_large: _, published_height: _, served: _, refused: _, asked: _, fetched: _, fetches: _, overloaded: _, forks: _} => () } } }
    { use baton_actors::p2p::Parts as T; fn f(it: &T) { match *it { T {network: _, events: _} => () } } }
    { use baton_actors::p2p::answers::Expected as T; fn f(it: &T) { match *it { T {chain_id: _, now: _} => () } } }
    { use baton_actors::p2p::answers::Wrong as T; fn f(it: &T) { match *it { T::TooMany {found: _, asked: _} | T::Status {} | T::Malformed {0: _} | T::Height {found: _, expected: _} | T::Chain {0: _} | T::Hash {found: _, expected: _} | T::Invalid {0: _} => () } } }
    { use baton_actors::p2p::intake::Stopped as T; fn f(it: &T) { match *it { T::Copy {} | T::Early {} | T::Refused {0: _} | T::Forged {0: _} => () } } }
    { use baton_actors::p2p::judge::Judgement as T; fn f(it: &T) { match *it { T::Verdict {0: _} | T::TooEarly {} | T::Fork {height: _, one: _, other: _} => () } } }
    { use baton_actors::p2p::metrics::Gossip as T; fn f(it: &T) { match *it { T {service: _, verdict: _} => () } } }
    { use baton_actors::p2p::metrics::Question as T; fn f(it: &T) { match *it { T {service: _, outcome: _} => () } } }
    { use baton_actors::p2p::metrics::ServiceLabel as T; fn f(it: &T) { match *it { T {service: _} => () } } }
    { use baton_actors::p2p::network::AskFailure as T; fn f(it: &T) { match *it { T::Unsupported {} | T::Closed {} | T::Timeout {} | T::Malformed {0: _} => () } } }
    { use baton_actors::p2p::network::AskId as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_actors::p2p::network::Command as T; fn f(it: &T) { match *it { T::Publish {0: _} | T::Subscribe {0: _} | T::Judge {token: _, verdict: _} | T::Ask {id: _, peer: _, service: _, request: _} | T::Answer {token: _, answer: _} | T::AskSnapshot {id: _, peer: _, request: _} | T::AnswerSnapshot {token: _, answer: _} | T::Dial {peer: _, addresses: _} | T::Ban {0: _} | T::Close {0: _} | T::Unban {0: _} | T::Discover {} => () } } }
    { use baton_actors::p2p::network::Event as T; fn f(it: &T) { match *it { T::Listening {0: _} | T::NotListening {0: _} | T::Connected {peer: _, address: _, outbound: _} | T::Disconnected {0: _} | T::Identified {peer: _, agent: _, addresses: _, serves: _} | T::Subscribed {peer: _, service: _, on: _} | T::DialFailed {peer: _, reason: _} | T::Discovered {peer: _} | T::Gossip {token: _, peer: _, publisher: _, service: _, data: _} | T::Asked {token: _, peer: _, service: _, request: _} | T::Answered {id: _, outcome: _, took: _} | T::SnapshotAsked {token: _, peer: _, request: _} | T::SnapshotAnswered {id: _, outcome: _} => () } } }
    { use baton_actors::p2p::network::Overloaded as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_actors::p2p::network::Token as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_actors::p2p::peers::Config as T; fn f(it: &T) { match *it { T {ban_for: _, longest_ban: _, max_bans: _, messages_per_second: _, burst: _, forged_per_second: _, forged_burst: _, asks_per_peer: _, questions_per_second: _} => () } } }
    { use baton_actors::p2p::peers::Consequence as T; fn f(it: &T) { match *it { T::None {} | T::Banned {length: _, freed: _} => () } } }
    { use baton_actors::p2p::peers::PeerBehaviour as T; fn f(it: &T) { match *it { T::Gossiped {0: _} | T::TooMuch {} | T::Served {bytes: _, took: _} | T::Told {} | T::HadNothing {} | T::Silent {} | T::Lied {} => () } } }
    { use baton_actors::p2p::range::Config as T; fn f(it: &T) { match *it { T {piece: _, window: _, slow_after: _, answer_within: _, tries: _, end_after: _, max_bytes: _} => () } } }
    { use baton_actors::p2p::range::Question as T; fn f(it: &T) { match *it { T {id: _, peer: _, from: _, amount: _} => () } } }
    { use baton_actors::p2p::snapshots::Config as T; fn f(it: &T) { match *it { T {bytes_per_second: _, reads: _, reads_of_one: _, answer_within: _, search_for: _} => () } } }
    { use baton_actors::p2p::snapshots::ServedSnapshots as T; fn f(it: &T) { match *it { T {snapshots: _, completion: _} => () } } }
    { use baton_actors::peer_sync::Config as T; fn f(it: &T) { match *it { T {count: _, pause: _, reply_within: _, taken_within: _} => () } } }
    { use baton_actors::peer_sync::Links as T; fn f(it: &T) { match *it { T {head: _, headers: _, data: _, check: _, offer: _, report: _, hint: _} => () } } }
    { use baton_actors::peer_sync::Metrics as T; fn f(it: &T) { match *it { T {highest: _, headers: _, data: _, failures: _, wrong: _} => () } } }
    { use baton_actors::raft::Bootstrap as T; fn f(it: &T) { match *it { T::Sole {} | T::Peers {0: _} | T::Join {0: _} => () } } }
    { use baton_actors::raft::Config as T; fn f(it: &T) { match *it { T {member: _, settings: _, heartbeat_interval: _, election_timeout_min: _, election_timeout_max: _, snapshot_after: _, keep_entries: _, keep_bytes: _, bootstrap: _, fresh_cluster: _, question_within: _, reopen_after: _, longest_pause: _} => () } } }
    { use baton_actors::raft::Links as T; fn f(it: &T) { match *it { T {leadership: _, term_applied: _, lease: _, applied: _, health: _, told: _, members: _, blocks: _, forwarded: _, admit: _, accepted: _, standing: _, da_head: _, da_reports: _, hints: _, snapshots: _, integrity_stop: _} => () } } }
    { use baton_actors::raft::Peer as T; fn f(it: &T) { match *it { T {name: _, address: _} => () } } }
    { use baton_actors::raft::bootstrap::Step as T; fn f(it: &T) { match *it { T::Initialise {0: _} | T::Join {0: _} | T::Wait {0: _} => () } } }
    { use baton_actors::raft::bootstrap::WaitReason as T; fn f(it: &T) { match *it { T::OtherCluster {address: _, cluster: _} | T::NoReply {0: _} | T::NoCluster {} | T::OtherList {address: _, name: _, theirs: _, ours: _} | T::Added {address: _, name: _, cluster: _} | T::SameName {0: _} | T::NotFound {0: _} | T::Copy {} | T::First {0: _} | T::NoLeader {} => () } } }
    { use baton_actors::raft::membership::Change as T; fn f(it: &T) { match *it { T {change: _, retain: _} => () } } }
    { use baton_actors::raft::membership::QueueLength as T; fn f(it: &T) { match *it { T::Known {0: _} | T::Unknown {0: _} => () } } }
    { use baton_actors::raft::membership::Refusal as T; fn f(it: &T) { match *it { T::InProgress {} | T::NoReply {0: _} | T::OtherName {address: _, found: _, name: _} | T::KnownStorage {address: _, member: _} | T::OtherStorage {0: _} | T::OtherCluster {address: _, cluster: _} | T::OwnMembership {0: _} | T::NoNames {} | T::Unknown {0: _} | T::Learner {0: _} | T::Voter {0: _} | T::Leader {0: _} | T::Unreachable {0: _} | T::LogBehind {name: _, matched: _, last: _} | T::NoReport {0: _} | T::NotExecuted {name: _, executed: _, tip: _} | T::BodiesMissing {name: _, first: _, wanted: _} | T::HasTxs {name: _, count: _} | T::TxsUnknown {name: _, reason: _} | T::FewBodies {voters: _, complete: _, first: _} | T::NoMajority {voters: _, reachable: _} | T::TwoVoters {} | T::RecordAddress {0: _} | T::RecordLearner {} => () } } }
    { use baton_actors::raft::membership::Situation as T; fn f(it: &T) { match *it { T {own: _, cluster: _, membership: _, version: _, last_log: _, matched: _, reachable: _, conditions: _, first_body: _, holds: _, adds_record: _} => () } } }
    { use baton_actors::raft::retention::Holder as T; fn f(it: &T) { match *it { T {voter: _, last_log: _, first_body: _, tip: _} => () } } }
    { use baton_actors::raft::retention::Limits as T; fn f(it: &T) { match *it { T {entries: _, bytes: _} => () } } }
    { use baton_actors::raft::retention::Situation as T; fn f(it: &T) { match *it { T {purged: _, last: _, snapshot: _, newest_within: _, lowest_block: _, tip: _, members: _} => () } } }
    { use baton_actors::reaper::Config as T; fn f(it: &T) { match *it { T {interval: _, longest_pause: _, reply_within: _, max_bytes: _} => () } } }
    { use baton_actors::reaper::Links as T; fn f(it: &T) { match *it { T {pending_txs: _, submit_txs: _} => () } } }
    { use baton_actors::reaper::Metrics as T; fn f(it: &T) { match *it { T {moved: _, failures: _} => () } } }
    { use baton_actors::record_file::Rotation as T; fn f(it: &T) { match *it { T {max_bytes: _, keep: _} => () } } }
    { use baton_actors::relay::Config as T; fn f(it: &T) { match *it { T {within: _, max_posts: _, max_bytes: _} => () } } }
    { use baton_actors::relay::Links as T; fn f(it: &T) { match *it { T {send: _, pool: _, post_each: _, find: _, check_queued: _, count_local: _} => () } } }
    { use baton_actors::relay::Metrics as T; fn f(it: &T) { match *it { T {waiting: _, retries: _, timeouts: _} => () } } }
    { use baton_actors::rules::Wrong as T; fn f(it: &T) { match *it { T::Invalid {0: _} | T::Chain {0: _} | T::Proposer {0: _} | T::Height {0: _} => () } } }
    { use baton_actors::sequencer::Config as T; fn f(it: &T) { match *it { T {max_txs: _, max_bytes: _, max_tx_bytes: _, replay_window: _, max_waiting: _, longest_wait: _, awaits_cluster: _, forward: _, acknowledge: _, quorum_within: _} => () } } }
    { use baton_actors::sequencer::Links as T; fn f(it: &T) { match *it { T {forward: _, log: _, pool: _} => () } } }
    { use baton_actors::sequencer::Metrics as T; fn f(it: &T) { match *it { T {txs: _, bytes: _, oldest: _, waiting: _, window_blocks: _, accepted: _, duplicates: _, refused_full: _, refused_old: _, dropped: _, to_forward: _, forwarded: _, sent_again: _, forward_failures: _, taken_over: _, take_over_failures: _} => () } } }
    { use baton_actors::sequencer::forward::Batch as T; fn f(it: &T) { match *it { T {leader: _, repeated: _, txs: _, ..} => () } } }
    { use baton_actors::sequencer::forward::Config as T; fn f(it: &T) { match *it { T {max_txs: _, max_bytes: _, reply_within: _, again_after: _, first_pause: _, longest_pause: _} => () } } }
    { use baton_actors::sequencer::forward::Next as T; fn f(it: &T) { match *it { T::Send {0: _} | T::Wait {0: _} | T::Idle {} => () } } }
    { use baton_actors::sequencer::metrics::Cause as T; fn f(it: &T) { match *it { T {cause: _} => () } } }
    { use baton_actors::signer::Config as T; fn f(it: &T) { match *it { T {chain: _, initial_height: _} => () } } }
    { use baton_actors::signer::Metrics as T; fn f(it: &T) { match *it { T {signed: _, refused: _, refusing: _, guard_write: _, external: _, external_failures: _, unavailable_keys: _} => () } } }
    { use baton_actors::signer::Parts as T; fn f(it: &T) { match *it { T {key: _, other_keys: _, guard: _, audit: _, now: _, metrics: _} => () } } }
    { use baton_actors::signer::access::Facts as T; fn f(it: &T) { match *it { T {mode: _, owner: _, group: _, read_only: _, in_memory: _} => () } } }
    { use baton_actors::signer::access::Process as T; fn f(it: &T) { match *it { T {user: _, groups: _} => () } } }
    { use baton_actors::signer::access::Verdict as T; fn f(it: &T) { match *it { T::Private {} | T::Narrow {} | T::Open {} | T::Foreign {} => () } } }
    { use baton_actors::signer::audit::AuditIo as T; fn f(it: &T) { match *it { T {path: _, reason: _} => () } } }
    { use baton_actors::signer::audit::Event as T; fn f(it: &T) { match *it { T::Signed {height: _, hash: _, term: _} | T::SignedAgain {height: _, hash: _} | T::Refused {what: _, height: _, hash: _, reason: _} | T::Noted {height: _, hash: _} | T::GuardCreated {height: _} | T::GuardSet {height: _, hash: _, before: _} | T::KeyImported {address: _} | T::KeyAdded {address: _} | T::KeyRetired {address: _} | T::KeyExported {address: _} => () } } }
    { use baton_actors::signer::audit::Line as T; fn f(it: &T) { match *it { T {time: _, event: _} => () } } }
    { use baton_actors::signer::files::FileError as T; fn f(it: &T) { match *it { T::Missing {path: _} | T::Exists {path: _} | T::NotAFile {path: _} | T::Permissions {path: _, mode: _, remedy: _} | T::Owner {path: _, mode: _, owner: _, user: _, remedy: _} | T::TooLarge {path: _, limit: _} | T::Io {action: _, path: _, source: _} => () } } }
    { use baton_actors::signer::files::Overwrite as T; fn f(it: &T) { match *it { T::Refuse {} | T::Replace {} => () } } }
    { use baton_actors::signer::guard::Decision as T; fn f(it: &T) { match *it { T::Guard {0: _} | T::Sign {} | T::AlreadySigned {0: _} | T::Refuse {0: _} => () } } }
    { use baton_actors::signer::guard::GuardIo as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_actors::signer::guard::Progress as T; fn f(it: &T) { match *it { T {last_block: _, last_signed: _} => () } } }
    { use baton_actors::signer::guard::Refusal as T; fn f(it: &T) { match *it { T::Missing {0: _} | T::Damaged {0: _} | T::Newer {0: _} | T::OtherChain {guarded: _, chain: _} | T::Older {guarded: _, signed: _} | T::Contradiction {height: _, guarded: _, signed: _} | T::Ahead {guarded: _, last_block: _} | T::LongChainId {0: _} => () } } }
    { use baton_actors::signer::key_file::Kdf as T; fn f(it: &T) { match *it { T {time: _, memory_kib: _, lanes: _} => () } } }
    { use baton_actors::signer::key_file::KeyFileError as T; fn f(it: &T) { match *it { T::File {0: _} | T::Passphrase {0: _} | T::EmptyPassphrase {} | T::LongPassphrase {} | T::Damaged {path: _, reason: _} | T::NoSalt {path: _} | T::WrongPassphrase {path: _} | T::Kdf {0: _} => () } } }
    { use baton_actors::signer::slot::ChainId as T; fn f(it: &T) { match *it { T {name: _, genesis: _} => () } } }
    { use baton_actors::signer::slot::Record as T; fn f(it: &T) { match *it { T {sequence: _, chain: _, height: _, hash: _, term: _, signature: _} => () } } }
    { use baton_actors::signer::slot::Slots as T; fn f(it: &T) { match *it { T::Missing {} | T::Present {0: _} => () } } }
    { use baton_actors::signer::slot::Verdict as T; fn f(it: &T) { match *it { T::Missing {} | T::Rules {record: _, torn: _} | T::Newer {0: _} | T::Damaged {0: _} => () } } }
    { use baton_actors::supervisor::ByCause as T; fn f(it: &T) { match *it { T {cause: _} => () } } }
    { use baton_actors::supervisor::ByMember as T; fn f(it: &T) { match *it { T {member: _} => () } } }
    { use baton_actors::supervisor::ByOutcome as T; fn f(it: &T) { match *it { T {why: _, outcome: _} => () } } }
    { use baton_actors::supervisor::ByPart as T; fn f(it: &T) { match *it { T {part: _} => () } } }
    { use baton_actors::supervisor::ByStage as T; fn f(it: &T) { match *it { T {stage: _, cause: _} => () } } }
    { use baton_actors::supervisor::Check as T; fn f(it: &T) { match *it { T::Connections {} | T::Da {} | T::Deadline {} | _ => () } } }
    { use baton_actors::supervisor::Checked as T; fn f(it: &T) { match *it { T {check: _, reasons: _, ..} => () } } }
    { use baton_actors::supervisor::ClusterLinks as T; fn f(it: &T) { match *it { T {tell: _, campaign: _, stand: _, heartbeats: _, transfer: _, ask_da: _} => () } } }
    { use baton_actors::supervisor::Config as T; fn f(it: &T) { match *it { T {look_after: _, times: _, witness: _, begins_after: _, rpc: _, intake: _, settings: _, disk_limit: _, stalled_after: _, da_limit: _, da_every: _, hand_over_within: _, stop_within: _, reply_within: _} => () } } }
    { use baton_actors::supervisor::Links as T; fn f(it: &T) { match *it { T {integrity_stop: _, cluster: _, signer_view: _, audit: _} => () } } }
    { use baton_actors::supervisor::Metrics as T; fn f(it: &T) { match *it { T {producing: _, leader: _, caretaker: _, silent: _, paused: _, term: _, leadership_changes: _, transitions: _, stages: _, grants: _, stops: _, slow_stops: _, ineligible: _, rules_differ: _, abdications: _, hand_overs: _, da_questions: _, heard: _} => () } } }
    { use baton_actors::supervisor::Sources as T; fn f(it: &T) { match *it { T {member: _, boot: _, command_version: _, reader: _, busy_for: _, now: _} => () } } }
    { use baton_actors::supervisor::Takeover as T; fn f(it: &T) { match *it { T::Missing {after: _, tip: _} | T::Different {height: _, expected: _, stored: _} | T::Unreadable {0: _, 1: _} => () } } }
    { use baton_actors::supervisor::election::Action as T; fn f(it: &T) { match *it { T::Campaign {0: _} | T::Stand {} => () } } }
    { use baton_actors::supervisor::election::View as T; fn f(it: &T) { match *it { T {now: _, peers: _, eligible: _, closing: _, role: _, position: _} => () } } }
    { use baton_actors::supervisor::eligibility_log::EligibilityChange as T; fn f(it: &T) { match *it { T::Unfit {by_itself: _} | T::Fit {} => () } } }
    { use baton_actors::supervisor::handoff::Abort as T; fn f(it: &T) { match *it { T::NotLeading {0: _} | T::Target {name: _, reason: _} | T::TimedOut {0: _} | T::Undecided {} | T::Raft {0: _} => () } } }
    { use baton_actors::supervisor::handoff::Action as T; fn f(it: &T) { match *it { T::Close {} | T::Transfer {term: _, to: _} | T::End {0: _} => () } } }
    { use baton_actors::supervisor::handoff::HandOver as T; fn f(it: &T) { match *it { T {to: _, name: _, term: _, why: _, ..} => () } } }
    { use baton_actors::supervisor::handoff::View as T; fn f(it: &T) { match *it { T {now: _, leads: _, producing: _, position: _, target: _} => () } } }
    { use baton_actors::supervisor::handoff::Why as T; fn f(it: &T) { match *it { T::Operator {} | T::Shutdown {} | T::Unfit {} | T::Da {} => () } } }
    { use baton_actors::supervisor::peers::Position as T; fn f(it: &T) { match *it { T {last_log: _, tip: _} => () } } }
    { use baton_actors::supervisor::peers::Times as T; fn f(it: &T) { match *it { T {heartbeat: _, election_min: _, election_max: _} => () } } }
    { use baton_actors::supervisor::peers::Unfit as T; fn f(it: &T) { match *it { T::NotVoter {} | T::Leads {} | T::Witness {} | T::Unreachable {} | T::Closing {} | T::Settings {} | T::Cooling {} | T::NoDa {} | T::SameDa {} | T::Reported {0: _} => () } } }
    { use baton_actors::supervisor::plan::Action as T; fn f(it: &T) { match *it { T::StartProducers {0: _} | T::StopProducers {0: _} => () } } }
    { use baton_actors::supervisor::plan::Halt as T; fn f(it: &T) { match *it { T::NotLeader {} | T::Closing {} | T::Trouble {part: _, trouble: _} | T::Paused {0: _} | T::HandingOver {0: _} | T::GivenAway {0: _} | T::Stopping {} | T::TermNotApplied {0: _} | T::Behind {executed: _, tip: _} | T::TermOver {granted: _, now: _} => () } } }
    { use baton_actors::supervisor::plan::Part as T; fn f(it: &T) { match *it { T::Raft {} | T::Engine {} | T::Execution {} | T::Disk {} | T::Storage {} | T::Bodies {} | T::Takeover {} | T::Signer {} | T::Guard {} | T::Key {} | T::Progress {} | T::Settings {} | T::Rules {} | T::Witness {} | T::Vote {} => () } } }
    { use baton_actors::supervisor::timeline::Cause as T; fn f(it: &T) { match *it { T::Start {} | T::HandOff {} | T::Silent {} | T::Lost {} => () } } }
    { use baton_actors::supervisor::timeline::Ended as T; fn f(it: &T) { match *it { T {stage: _, term: _, cause: _, took: _} => () } } }
    { use baton_actors::supervisor::timeline::Stage as T; fn f(it: &T) { match *it { T::Detected {} | T::Elected {} | T::Granted {} | T::FirstBlock {} => () } } }
    { use baton_actors::supervisor::watchdog::Scene as T; fn f(it: &T) { match *it { T {leads: _, hangs: _, stalls: _, transfer_is_vain: _, others_can: _, misses_somebody: _, tip: _} => () } } }
    { use baton_actors::supervisor::watchdog::Stuck as T; fn f(it: &T) { match *it { T::Disk {0: _} | T::Blocks {0: _} => () } } }
    { use baton_actors::syncer::Config as T; fn f(it: &T) { match *it { T {reply_within: _, retry_after: _, log_every: _, backfill: _, executes: _} => () } } }
    { use baton_actors::syncer::Error as T; fn f(it: &T) { match *it { T::NoReply {0: _} | T::Engine {0: _} | T::Store {0: _} | T::OtherRoot {height: _, own: _, chain: _} | T::ChangedRoot {height: _, before: _, now: _} | T::NotRolledBack {asked: _, now: _} | T::Ahead {engine: _, tip: _} | T::NoBody {left: _} | T::OtherRules {height: _, difference: _} | T::OtherParent {height: _, reason: _} => () } } }
    { use baton_actors::syncer::Links as T; fn f(it: &T) { match *it { T {init_chain: _, position: _, execute: _, rollback: _, set_final: _, followed: _, trouble: _, source: _, snapshots: _, pruning: _} => () } } }
    { use baton_actors::syncer::Metrics as T; fn f(it: &T) { match *it { T {height: _, final_height: _, executed: _, failures: _, backfill: _, snapshot: _} => () } } }
    { use baton_actors::syncer::backfill::Cause as T; fn f(it: &T) { match *it { T {cause: _} => () } } }
    { use baton_actors::syncer::backfill::Config as T; fn f(it: &T) { match *it { T {max_bytes: _, reply_within: _, first_pause: _, longest_pause: _, log_every: _} => () } } }
    { use baton_actors::syncer::backfill::Metrics as T; fn f(it: &T) { match *it { T {left: _, blocks: _, failures: _} => () } } }
    { use baton_actors::syncer::backfill::Source as T; fn f(it: &T) { match *it { T {fetch: _, filler: _, signer: _, sign_again: _} => () } } }
    { use baton_actors::syncer::candidates::InsertOutcome as T; fn f(it: &T) { match *it { T::New {} | T::Known {} | T::Dropped {} | T::Foreign {} | T::Twin {} | T::Fork {0: _, 1: _} => () } } }
    { use baton_actors::syncer::candidates::Limits as T; fn f(it: &T) { match *it { T {ahead: _, bytes: _, per_height: _} => () } } }
    { use baton_actors::syncer::candidates::Ready as T; fn f(it: &T) { match *it { T {signed: _, hash: _, data: _, from: _, data_from: _, header_da: _, data_da: _} => () } } }
    { use baton_actors::syncer::catch_up::Change as T; fn f(it: &T) { match *it { T::None {} | T::Began {} | T::Done {0: _, 1: _} => () } } }
    { use baton_actors::syncer::catch_up::Trigger as T; fn f(it: &T) { match *it { T::Now {} | T::Meanwhile {} => () } } }
    { use baton_actors::syncer::follow::Config as T; fn f(it: &T) { match *it { T {limits: _, most_unincluded: _, log_every: _, reopen_after: _, headers_only: _, trusted_proposer: _} => () } } }
    { use baton_actors::syncer::follow::Links as T; fn f(it: &T) { match *it { T {applied: _, forks: _, rotation: _, hint: _, report: _} => () } } }
    { use baton_actors::syncer::follow::Metrics as T; fn f(it: &T) { match *it { T {left_out: _, blocks: _, refused: _, pending: _, pending_bytes: _, highest: _, cursor: _, blocks_left: _, da_left: _, seconds_left: _, forks: _} => () } } }
    { use baton_actors::syncer::follow::Refused as T; fn f(it: &T) { match *it { T {reason: _} => () } } }
    { use baton_actors::syncer::follow::Source as T; fn f(it: &T) { match *it { T {source: _} => () } } }
    { use baton_actors::syncer::forced::Config as T; fn f(it: &T) { match *it { T {namespace: _, max_tx_bytes: _, reply_within: _} => () } } }
    { use baton_actors::syncer::forced::Links as T; fn f(it: &T) { match *it { T {get: _, filter: _, left_out: _} => () } } }
    { use baton_actors::syncer::pruning::Links as T; fn f(it: &T) { match *it { T {keep: _, filler: _, queue: _, engine: _, snapshots: _, needs_snapshot: _} => () } } }
    { use baton_actors::syncer::snapshots::Config as T; fn f(it: &T) { match *it { T {min_gain: _, reply_within: _, look_every: _, attempts: _, together: _} => () } } }
    { use baton_actors::syncer::snapshots::Metrics as T; fn f(it: &T) { match *it { T {left: _, taken: _, refused: _} => () } } }
    { use baton_actors::syncer::snapshots::Source as T; fn f(it: &T) { match *it { T {config: _, find: _, fetch: _, import: _, report: _, snapshots: _, completion: _} => () } } }
    { use baton_actors::tally::Tally as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_actors::timekeeper::Links as T; fn f(it: &T) { match *it { T {read_clocks: _, da_head: _, health: _, ..} => () } } }
    { use baton_actors::timekeeper::Metrics as T; fn f(it: &T) { match *it { T {chain_offset: _, held_back: _, alarms: _} => () } } }
};

#[rustfmt::skip]
#[allow(unused)]
const _: () = {
    { use baton::admin::{diagnostics, problems, retention, runbooks}; }
    { use baton::admin::diagnostics::{PATH, Reply, Report, Request, Source, offer}; }
    { use baton::admin::problems::{Problem, all}; }
    { use baton::admin::retention::{PATH, Reply, Report, Request, RetentionFeed, lines}; }
    { use baton::admin::runbooks::{DA, NO_CONNECTION, SLOW_LINK}; }
    { use baton::admin::show::{page_with}; }
    { use baton::config::{engine}; }
    { use baton::config::celestia::{price_warning}; }
    { use baton::config::engine::{mark_key_value, unused}; }
    { use baton::config::table::{NODE_MEMORY, P2P_ANNOUNCE_ADDRESSES}; }
    { use baton::keys::{record_for_account}; }
    { use baton::logging::{note_failure, recent}; }
    { use baton::logging::recent::{lines}; }
    { use baton::p2p::{Announced, open_announcing}; }
    { use baton::run::{restoring}; }
    { use baton::run::restoring::{can_rebuild_history}; }
    { use baton::run::takeover::{network}; }
    { use baton::run::takeover::network::{check, choose}; }
    { use baton::start::{prepare_build}; }
    { use baton::wiring::{RaftActor, SupervisorActor, SyncerActor}; }
    { use baton_actors::archive::{Later}; }
    { use baton_actors::availability::da::{TxTracker}; }
    { use baton_actors::availability::da_submitter::{Setup, Tracking}; }
    { use baton_actors::consensus::raft::{DaReads, Setup, TipVerifierLinks}; }
    { use baton_actors::da::{TxTracker}; }
    { use baton_actors::da_submitter::{Setup, Tracking}; }
    { use baton_actors::execution::syncer::{Reserve, Restore, Setup, retention}; }
    { use baton_actors::execution::syncer::follow::{Proofs}; }
    { use baton_actors::execution::syncer::retention::{HolderLabel, Metrics, Setup}; }
    { use baton_actors::executor::{Setup}; }
    { use baton_actors::history::{Reserves, replay}; }
    { use baton_actors::history::replay::{EndReplay, Error, Replay, ReplayHistory, Scratch}; }
    { use baton_actors::leadership::supervisor::{Setup}; }
    { use baton_actors::leadership::tip_verifier::{Source}; }
    { use baton_actors::lookout::{Source}; }
    { use baton_actors::production::executor::{Setup}; }
    { use baton_actors::production::reaper::{Setup}; }
    { use baton_actors::raft::{DaReads, Setup, TipVerifierLinks}; }
    { use baton_actors::reaper::{Setup}; }
    { use baton_actors::retention::archive::{Later}; }
    { use baton_actors::retention::history::{Reserves, replay}; }
    { use baton_actors::retention::history::replay::{EndReplay, Error, Replay, ReplayHistory, Scratch}; }
    { use baton_actors::supervisor::{Setup}; }
    { use baton_actors::support::{planner}; }
    { use baton_actors::support::planner::{Blocks, Costs, History, Missing, Node, Offers, Role, Snapshot, Source, Way, first_of_last, plan, rebuildable_from}; }
    { use baton_actors::syncer::{Reserve, Restore, Setup, retention}; }
    { use baton_actors::syncer::follow::{Proofs}; }
    { use baton_actors::syncer::retention::{HolderLabel, Metrics, Setup}; }
    { use baton_base::{secrets}; }
    { use baton_base::logging::{note_failure, recent}; }
    { use baton_base::logging::recent::{lines}; }
    { use baton_base::secrets::{MARK, Secrets, is_secret_name}; }
    { use baton_celestia::{probe}; }
    { use baton_celestia::funds::{Limits, limits}; }
    { use baton_celestia::probe::{Obstacle, broadcast}; }
    { use baton_celestia::proto::code::{INSUFFICIENT_FEE}; }
    { use baton_core::config::{engine}; }
    { use baton_core::config::celestia::{price_warning}; }
    { use baton_core::config::engine::{mark_key_value, unused}; }
    { use baton_core::config::table::{NODE_MEMORY, P2P_ANNOUNCE_ADDRESSES}; }
    { use baton_core::keys::{record_for_account}; }
    { use baton_core::run::{restoring}; }
    { use baton_core::run::restoring::{can_rebuild_history}; }
    { use baton_core::run::takeover::{network}; }
    { use baton_core::run::takeover::network::{check, choose}; }
    { use baton_core::start::{prepare_build}; }
    { use baton_core::wiring::{RaftActor, SupervisorActor, SyncerActor}; }
    { use baton_evm::state::proof::{TrieCache}; }
    { use baton_evm_engine::remote::{durability}; }
    { use baton_evm_engine::remote::durability::{NotDurable}; }
    { use baton_evm_engine::state::proof::{TrieCache}; }
    { use baton_messages::{da_move, holds}; }
    { use baton_messages::da::{GetTxHeight, GetTxId}; }
    { use baton_messages::da_deadline::{DaTransaction, blocks_in, time_of}; }
    { use baton_messages::da_move::{BlockRange, Blocks, DA_MOVE_KEY, DaMove, Destination, Former, PerLane, Situation, without}; }
    { use baton_messages::holds::{Facts, Hold, Holder, Holds, Import, ImportPhase, ImportView, ImportWatch, Need, Receiver, RetentionView, Role, Transfers, against_removal, executed_after_any_loss, expendable_snapshot, lacks_snapshot, window_below}; }
    { use baton_messages::p2p::{FetchTrustedData}; }
    { use baton_messages::reason::{Severity}; }
    { use baton_messages::relay::{HoldQueue, RelayBySender, Sender}; }
    { use baton_messages::tips::{PauseKind}; }
    { use baton_ports::{dial, files, jsonrpc, listen}; }
    { use baton_ports::da::{funds}; }
    { use baton_ports::da::funds::{Balance, Budget, Source}; }
    { use baton_ports::da::signer::{TxTracker}; }
    { use baton_ports::dial::{Dialler, look_up, race}; }
    { use baton_ports::files::{ClientFiles, HEALTH_CHECKS_PER_PORT, Metrics, Permit, Share, Split}; }
    { use baton_ports::jsonrpc::{Answer, Error, ErrorObject, batch, reply, routed_reply}; }
    { use baton_ports::listen::{has_ipv6, has_ipv6_loopback, supported}; }
    { use baton_runtime::{diagnostics}; }
    { use baton_runtime::config::{engine}; }
    { use baton_runtime::config::celestia::{price_warning}; }
    { use baton_runtime::config::engine::{mark_key_value, unused}; }
    { use baton_runtime::config::table::{NODE_MEMORY, P2P_ANNOUNCE_ADDRESSES}; }
    { use baton_runtime::diagnostics::{listing, secrets}; }
    { use baton_runtime::keys::{record_for_account}; }
    { use baton_runtime::run::{restoring}; }
    { use baton_runtime::run::restoring::{can_rebuild_history}; }
    { use baton_runtime::run::takeover::{network}; }
    { use baton_runtime::run::takeover::network::{check, choose}; }
    { use baton_runtime::start::{prepare_build}; }
    { use baton_storage::{Budget, Usage}; }
    { use baton_storage::backend::{Bulk, FillState, Ingest, Table}; }
    { use baton_storage::rocks::{max_open_files}; }
    { use baton_storage::snapshots::{UploadHold}; }
    { use baton_tools::keys::{record_for_account}; }
    { use baton_transport::p2p::{Announced, open_announcing}; }
    { use baton_web::{units, versions}; }
    { use baton_web::admin::{diagnostics, problems, retention, runbooks}; }
    { use baton_web::admin::diagnostics::{PATH, Reply, Report, Request, Source, offer}; }
    { use baton_web::admin::problems::{Problem, all}; }
    { use baton_web::admin::retention::{PATH, Reply, Report, Request, RetentionFeed, lines}; }
    { use baton_web::admin::runbooks::{DA, NO_CONNECTION, SLOW_LINK}; }
    { use baton_web::admin::show::{page_with}; }
    { use baton_web::units::{time_left}; }
    { use baton_web::versions::{KEY, Survey, Versions, of}; }
    { use baton_wiring::wiring::{RaftActor, SupervisorActor, SyncerActor}; }
    { use gateway::{Body, Gateway, Reply, Request, table}; }
    { use sim::{Hardship, is_sampling, sample}; }
    { use sim::evm::{WalletPools}; }
    { use sim::process::{poll_pause}; }
    { use baton::wiring::Extras as T; fn f(it: &T) { match *it { T {lookout: _, archiver: _, scratch: _, da_start: _, prunes_headers: _, detects_silence: _, da_meter: _, da_fees: _, retention: _, ..} => () } } }
    { use baton_actors::availability::da_submitter::Setup as T; fn f(it: &T) { match *it { T {config: _, links: _, metrics: _, world: _, reader: _, patience: _, mempool: _, submit_until: _, tracking: _, fee_metrics: _, wait_changed: _, da_limit: _, ..} => () } } }
    { use baton_actors::consensus::raft::DaReads as T; fn f(it: &T) { match *it { T {get: _, namespace: _, inbox: _, ..} => () } } }
    { use baton_actors::consensus::raft::Setup as T; fn f(it: &T) { match *it { T {config: _, links: _, metrics: _, store: _, transport: _, settings: _, third_vote: _, detects_silence: _, world: _, history: _, archive: _, keys: _, step_times: _, timed: _, da_reads: _, try_posting: _, tip_verifier: _, ..} => () } } }
    { use baton_actors::consensus::raft::TipVerifierLinks as T; fn f(it: &T) { match *it { T {member_tip: _, evidence: _, fresh_evidence: _, check_resume: _, ..} => () } } }
    { use baton_actors::execution::syncer::Setup as T; fn f(it: &T) { match *it { T {config: _, links: _, metrics: _, reader: _, rules: _, patience: _, floor: _, has_archive: _, prunes_headers: _, follow: _, proofs: _, archived_blocks: _, reserve: _, restore: _, retention: _, ..} => () } } }
    { use baton_actors::leadership::supervisor::Setup as T; fn f(it: &T) { match *it { T {config: _, links: _, metrics: _, sources: _, producers: _, block_time: _, lazy_interval: _, repair: _, repair_audit: _, pace: _, replay_window: _, collect_da_readings: _, collect_da_trials: _, hold_queue: _, verifies_tip: _, ..} => () } } }
    { use baton_actors::production::executor::Setup as T; fn f(it: &T) { match *it { T {config: _, links: _, metrics: _, world: _, reader: _, signer: _, check_clock: _, check_backlog: _, da_limit: _, info: _, patience: _, key_limits: _, ..} => () } } }
    { use baton_actors::production::reaper::Setup as T; fn f(it: &T) { match *it { T {config: _, links: _, metrics: _, ..} => () } } }
    { use baton_celestia::funds::Limits as T; fn f(it: &T) { match *it { T {payer: _, grant: _, expires: _} => () } } }
    { use baton_celestia::probe::Obstacle as T; fn f(it: &T) { match *it { T::Price {price: _, text: _} | T::Size {0: _} | T::Unknown {0: _} | _ => () } } }
    { use baton_messages::reason::Kind as T; fn f(it: &T) { match *it { T::Raft {} | T::Engine {} | T::Execution {} | T::Disk {} | T::Storage {} | T::Bodies {} | T::Takeover {} | T::Signer {} | T::Guard {} | T::Key {} | T::Progress {} | T::Stalled {} | T::Settings {} | T::Rules {} | T::Witness {} | T::Vote {} | T::Connections {} | T::Majority {} | T::Da {} | T::DaNode {} | T::DaNetwork {} | T::Refused {} | T::Unproven {} | T::Clock {} | T::Slow {} | T::Deadline {} | T::Files {} | T::Fork {} | T::DaLimit {} | T::HeldBack {} | T::Unknown {} | T::DaRead {} | T::DaMove {} | T::Archive {} | T::Retention {} | _ => () } } }
    { use baton_messages::reason::Severity as T; fn f(it: &T) { match *it { T::Warning {} | T::Failure {} | T::Critical {} | _ => () } } }
    { use baton_messages::relay::HoldQueue as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::relay::RelayBySender as T; fn f(it: &T) { match *it { T {posts: _, senders: _} => () } } }
    { use baton_messages::relay::Sender as T; fn f(it: &T) { match *it { T {0: _} => () } } }
    { use baton_messages::supervisor::Drain as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::supervisor::HoldSubmissions as T; fn f(it: &T) { match *it { T {} => () } } }
    { use baton_messages::tips::PauseKind as T; fn f(it: &T) { match *it { T::Ordinary {} | T::AwaitsDa {} | T::Refuted {} | _ => () } } }
    { use baton_storage::Budget as T; fn f(it: &T) { match *it { T {cache_bytes: _, write_buffer_bytes: _, ..} => () } } }
    { use baton_storage::Continuation as T; fn f(it: &T) { match *it { T {forced: _, pause: _, clears_queue: _, refetches_from: _, ..} => () } } }
    { use baton_storage::Usage as T; fn f(it: &T) { match *it { T {cache_hits: _, cache_misses: _, cache_bytes: _, cache_capacity_bytes: _, write_stall: _, ..} => () } } }
    { use gateway::Body as T; fn f(it: &T) { match *it { T::Message {} | T::ErrorObject {} | T::EmptyObject {} | T::Html {} | T::Empty {} | T::Cut {} | T::HalfJson {} | T::OtherId {} => () } } }
    { use gateway::Reply as T; fn f(it: &T) { match *it { T {status: _, body: _} => () } } }
    { use gateway::Request as T; fn f(it: &T) { match *it { T {method: _, path: _, body: _} => () } } }
    { use sim::Hardship as T; fn f(it: &T) { match *it { T::Uplink {0: _} | T::SlowInclusion {0: _} | T::Lag {0: _} | T::SizeLimit {0: _} | _ => () } } }
    { use sim::themes::Theme as T; fn f(it: &T) { match *it { T::Da {} | T::Sick {} | T::Spare {} | T::Overload {} | T::Archive {} | T::Flood {} | T::Lazy {} | T::Lasting {} | T::Floor {} | T::Posting {} | T::Forgetful {} | T::Busy {} | _ => () } } }
};
