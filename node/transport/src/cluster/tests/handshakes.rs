//! Tests that incompatible peers are refused and that both nodes report the reason.

use super::*;
use crate::cluster::metrics::By;

/// Makes each node call the other. Asserts that each call is refused, and that both nodes report the refusal
/// with `cause`. The reason must contain the text `named`.
async fn assert_refused(one: Spec, two: Spec, cause: Cause, named: &str) {
    let wires = Wires::new();
    let (one, two) = (one.start(&wires).await, two.start(&wires).await);
    one.echo();
    two.echo();
    // Dial by address only, like a joining node that does not know the peer's name or storage.
    let called =
        |node: &Node<Host>| Member { name: String::new(), storage: Uuid::nil(), ..node.member.clone() };
    for (from, to) in [(&two, &one), (&one, &two)] {
        let refused = from.call(&called(to), Class::Urgent, b"x").await;
        let Err(CallError::Refused(reason) | CallError::Outlived(reason)) = &refused else {
            panic!("{cause:?}: {refused:?}")
        };
        assert!(reason.contains(named), "{cause:?}: {reason}");
        tokio::time::sleep(Duration::from_millis(10)).await;
        // The accepting node is the first to check its peer's identity, so the refusal comes from the
        // accepting node.
        assert_eq!(from.audited_refusals().last(), Some(&(By::Them, cause)));
        assert_eq!(to.audited_refusals().last(), Some(&(By::Us, cause)));
        assert_eq!((from.refusals(By::Them, cause), to.refusals(By::Us, cause)), (1, 1));
        let told = to.told.lock().last().cloned().unwrap();
        assert_eq!(told.name.as_deref(), Some(from.member.name.as_str()));
        assert_eq!(told.storage, Some(from.member.storage));
        assert!(told.reason.contains(named) && told.address.starts_with("127.0.0."), "{told:?}");
    }
    assert_eq!(one.connections(Class::Urgent, "in") + two.connections(Class::Urgent, "in"), 0);
}

#[tokio::test(start_paused = true)]
async fn another_chain_genesis_or_cluster_is_refused_with_the_reason() {
    let other = |change: fn(&mut Identity)| Spec::new(2).identity(change);
    let chain = other(|identity| identity.chain_id = "other".to_owned());
    assert_refused(Spec::new(1), chain, Cause::Chain, "\"other\"").await;
    let genesis = other(|identity| identity.genesis = Hash::of(b"other"));
    assert_refused(Spec::new(1), genesis, Cause::Chain, &Hash::of(b"other").to_string()).await;
    let cluster = other(|identity| identity.cluster = Some(Uuid::from_u128(78)));
    assert_refused(Spec::new(1), cluster, Cause::Cluster, &Uuid::from_u128(78).to_string()).await;
}

#[tokio::test(start_paused = true)]
async fn a_duplicate_name_or_a_copied_disk_is_refused_with_a_remedy() {
    let same_name = Spec::new(2).identity(|identity| identity.name = "n1".to_owned());
    assert_refused(Spec::new(1), same_name, Cause::Name, "raft.node_id").await;
    let own = Spec::new(1).config.identity.storage;
    let copy = Spec::new(2).identity(|identity| identity.storage = own);
    assert_refused(Spec::new(1), copy, Cause::Clone, &own.to_string()).await;
}

#[tokio::test(start_paused = true)]
async fn a_node_does_not_talk_to_itself() {
    let wires = Wires::new();
    let one = Spec::new(1).start(&wires).await;
    let called = Member { name: String::new(), storage: Uuid::nil(), ..one.member.clone() };
    let refused = one.call(&called, Class::Urgent, b"x").await;
    assert!(matches!(&refused, Err(CallError::Refused(_))), "{refused:?}");
    tokio::time::sleep(Duration::from_millis(10)).await;
    assert_eq!(one.audited_refusals(), [(By::Us, Cause::Itself), (By::Them, Cause::Itself)]);
}

#[tokio::test(start_paused = true)]
async fn a_caller_refuses_a_member_with_another_storage_or_name() {
    let wires = Wires::new();
    let (one, two) = two(&wires).await;
    let wiped = Member { storage: Uuid::from_u128(999), ..two.member.clone() };
    let renamed = Member { name: "n3".to_owned(), ..two.member.clone() };
    let storage = two.member.storage.to_string();
    for (member, cause, named) in [(wiped, Cause::Storage, &*storage), (renamed, Cause::Name, "\"n3\"")] {
        let refused = one.call(&member, Class::Append, b"x").await;
        assert!(matches!(&refused, Err(CallError::Refused(reason)) if reason.contains(named)), "{refused:?}");
        tokio::time::sleep(Duration::from_millis(10)).await;
        assert_eq!(one.audited_refusals().last(), Some(&(By::Us, cause)));
        assert_eq!(two.audited_refusals().last(), Some(&(By::Them, cause)));
    }
    one.call(&two.member, Class::Append, b"x").await.unwrap();
}

fn spec_at_boot(number: u8, boot: u64, run: u64) -> Spec {
    Spec { seed: run, ..Spec::new(number).identity(|identity| identity.boot = boot) }
}

#[tokio::test(start_paused = true)]
async fn a_second_process_with_the_same_life_is_refused_whoever_calls() {
    let wires = Wires::new();
    let one = Spec::new(1).start(&wires).await;
    one.echo();
    let original = spec_at_boot(2, 5, 20).start(&wires).await;
    original.echo();
    original.call(&one.member, Class::Urgent, b"x").await.unwrap();
    let elsewhere = |spec: Spec| spec.with(|config| config.listen = "127.0.0.9:100".to_owned());
    let clone = elsewhere(spec_at_boot(2, 5, 21)).start(&wires).await;
    let refused = clone.call(&one.member, Class::Urgent, b"x").await;
    assert!(matches!(&refused, Err(CallError::Outlived(_))), "{refused:?}");
    let refused = one.call(&clone.member, Class::Append, b"x").await;
    assert!(matches!(&refused, Err(CallError::Refused(_))), "{refused:?}");
    tokio::time::sleep(Duration::from_millis(10)).await;
    // Both refusals are counted. Only the first is audited, because the second is a repeat within a minute.
    assert_eq!(
        (one.audited_refusals(), one.refusals(By::Us, Cause::Clone)),
        (vec![(By::Us, Cause::Clone)], 2)
    );
    assert_eq!(clone.refusals(By::Them, Cause::Clone), 2);
    original.call(&one.member, Class::Urgent, b"x").await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_newer_boot_is_refused_while_the_older_process_is_running() {
    let wires = Wires::new();
    let one = Spec::new(1).start(&wires).await;
    one.echo();
    let original = spec_at_boot(2, 5, 20).start(&wires).await;
    original.echo();
    original.call(&one.member, Class::Urgent, b"x").await.unwrap();
    // Start a copy of the disk at another address, with a higher boot counter than the original.
    let copy = spec_at_boot(2, 6, 21).with(|config| config.listen = "127.0.0.9:100".to_owned());
    let copy = copy.start(&wires).await;
    copy.echo();
    let refused = copy.call(&one.member, Class::Urgent, b"x").await;
    assert!(matches!(&refused, Err(CallError::Outlived(_))), "{refused:?}");
    let refused = one.call(&copy.member, Class::Append, b"x").await;
    assert!(matches!(&refused, Err(CallError::Refused(_))), "whoever calls: {refused:?}");
    assert!(one.audited_refusals().contains(&(By::Us, Cause::Clone)));
    original.call(&one.member, Class::Urgent, b"x").await.unwrap();
    one.call(&original.member, Class::Append, b"x").await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_newer_boot_of_a_member_disconnects_and_bars_the_older_one() {
    let wires = Wires::new();
    let one = Spec::new(1).start(&wires).await;
    one.echo();
    let older = spec_at_boot(2, 5, 20).start(&wires).await;
    older.echo();
    older.call(&one.member, Class::Urgent, b"x").await.unwrap();
    one.call(&older.member, Class::Urgent, b"x").await.unwrap();
    // Simulate a machine failure: the member sends nothing, and restarts before its old connections time out.
    tokio::time::sleep(Duration::from_millis(1500)).await;
    assert_eq!(one.connections(Class::Urgent, "in"), 1);
    let newer = spec_at_boot(2, 6, 21).with(|config| config.listen = "127.0.0.9:100".to_owned());
    let newer = newer.start(&wires).await;
    newer.echo();
    newer.call(&one.member, Class::Urgent, b"x").await.unwrap();
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!((older.connections(Class::Urgent, "in"), older.connections(Class::Urgent, "out")), (0, 0));
    let storage = older.member.storage.to_string();
    for class in [Class::Urgent, Class::Bulk] {
        let refused = older.call(&one.member, class, b"x").await;
        assert!(
            matches!(&refused, Err(CallError::Outlived(reason)) if reason.contains(&storage)),
            "{refused:?}"
        );
        let refused = one.call(&older.member, class, b"x").await;
        assert!(matches!(&refused, Err(CallError::Refused(_))), "{refused:?}");
    }
    assert!(one.audited_refusals().contains(&(By::Us, Cause::OlderBoot)));
    assert!(older.audited_refusals().contains(&(By::Them, Cause::OlderBoot)));
    newer.call(&one.member, Class::Urgent, b"x").await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_copied_disk_under_another_name_does_not_count_as_a_restart() {
    let wires = Wires::new();
    let one = Spec::new(1).start(&wires).await;
    one.echo();
    let storage = Spec::new(2).config.identity.storage;
    one.cluster.know(Some(Arc::new(move |asked| (asked == storage).then(|| "n2".to_owned()))));
    let copy = spec_at_boot(4, 6, 21).identity(|identity| identity.storage = storage).start(&wires).await;
    copy.echo();
    let by_address = Member { name: String::new(), storage: Uuid::nil(), ..copy.member.clone() };
    for refused in
        [copy.call(&one.member, Class::Urgent, b"x").await, one.call(&by_address, Class::Urgent, b"x").await]
    {
        assert!(
            matches!(&refused, Err(CallError::Outlived(reason) | CallError::Refused(reason)) if reason.contains("n2")),
            "{refused:?}"
        );
    }
    // The copy's boot was not recorded, so the real member is still admitted with the same boot counter.
    let original = spec_at_boot(2, 6, 20).start(&wires).await;
    original.call(&one.member, Class::Urgent, b"x").await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn boot_records_of_non_members_are_dropped_when_there_are_many() {
    let full: boots::BootRecords = (0..4096)
        .map(|number| (Uuid::from_u128(5_000 + number), boots::Boot { boot: 3, run: Uuid::nil() }))
        .collect();
    let wires = Wires::new();
    let known = MemoryBootStore::default();
    known.save(full).await.unwrap();
    let one = Spec { lives: Arc::new(known), ..Spec::new(1) }.start(&wires).await;
    one.echo();
    let two = Spec::new(2).start(&wires).await;
    let refused = two.call(&one.member, Class::Urgent, b"x").await;
    assert!(matches!(refused, Err(CallError::Refused(_))), "nobody knows who is a member: {refused:?}");
    let (own, member) = (one.member.storage, Uuid::from_u128(5_000));
    let names = move |asked| {
        [(own, "n1"), (member, "n5")].iter().find(|(of, _)| *of == asked).map(|(_, name)| (*name).to_owned())
    };
    one.cluster.know(Some(Arc::new(names)));
    tokio::time::sleep(Duration::from_secs(1)).await;
    two.call(&one.member, Class::Urgent, b"x").await.unwrap();
    let older = spec_at_boot(5, 2, 50).identity(|identity| identity.storage = member).start(&wires).await;
    let refused = older.call(&one.member, Class::Urgent, b"x").await;
    assert!(matches!(&refused, Err(CallError::Outlived(_))), "{refused:?}");
    assert_eq!(one.audited_refusals().last(), Some(&(By::Us, Cause::OlderBoot)), "a member is not forgotten");
}

#[tokio::test]
async fn an_older_boot_is_still_refused_after_this_node_restarts() {
    let home = tempfile::tempdir().unwrap();
    let lives: Arc<dyn BootStore> = Arc::new(FileBootStore::new(home.path().join("lives.json")));
    let newer = spec_at_boot(2, 6, 21).start_on_tcp().await;
    {
        let one = Spec { lives: lives.clone(), ..Spec::new(1) }.start_on_tcp().await;
        one.echo();
        newer.call(&one.member, Class::Urgent, b"x").await.unwrap();
    }
    let again = Spec::new(1).identity(|identity| identity.boot = 2);
    let one = Spec { lives, seed: 99, ..again }.start_on_tcp().await;
    one.echo();
    let older = spec_at_boot(2, 5, 20).start_on_tcp().await;
    let refused = older.call(&one.member, Class::Urgent, b"x").await;
    assert!(matches!(&refused, Err(CallError::Outlived(_))), "{refused:?}");
    assert_eq!(one.audited_refusals(), [(By::Us, Cause::OlderBoot)]);
    newer.call(&one.member, Class::Urgent, b"x").await.unwrap();
}

#[tokio::test]
async fn a_damaged_boot_record_file_fails_the_start_and_is_named() {
    let home = tempfile::tempdir().unwrap();
    let path = home.path().join("lives.json");
    std::fs::write(&path, "[").unwrap();
    let spec = Spec { lives: Arc::new(FileBootStore::new(&path)), ..Spec::new(1) };
    let Err(refused) = spec.listen(Tcp::default()).await else { panic!("it started") };
    assert!(refused.to_string().contains("config/lives.json"), "{refused}");
}

struct Hanging;

impl BootStore for Hanging {
    fn load(&self) -> io::Result<boots::BootRecords> {
        Ok(boots::BootRecords::new())
    }

    fn save(&self, _: boots::BootRecords) -> BoxFuture<'static, io::Result<()>> {
        Box::pin(std::future::pending())
    }
}

#[tokio::test(start_paused = true)]
async fn a_hanging_boot_record_save_is_counted_and_blocks_no_member() {
    let wires = Wires::new();
    let one = Spec { lives: Arc::new(Hanging), ..Spec::new(1) }.start(&wires).await;
    one.echo();
    let two = Spec::new(2).start(&wires).await;
    two.call(&one.member, Class::Urgent, b"x").await.unwrap();
    assert_eq!(one.metrics.unsaved_lives.get(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_node_that_joins_a_cluster_says_so_on_open_connections() {
    let wires = Wires::new();
    let one = Spec::new(1).start(&wires).await;
    one.echo();
    let joining = Spec::new(2).identity(|identity| identity.cluster = None).start(&wires).await;
    let clusters: Arc<Mutex<Vec<Option<Uuid>>>> = Arc::default();
    for node in [&one, &joining] {
        let clusters = clusters.clone();
        node.cluster.serve(Some(Arc::new(move |caller: Caller, _, body| {
            clusters.lock().push(caller.cluster);
            Box::pin(std::future::ready(Ok(body)))
        })));
    }
    joining.call(&one.member, Class::Urgent, b"x").await.unwrap();
    let (caller, _) = one.call(&joining.member, Class::Urgent, b"x").await.unwrap();
    assert_eq!((caller.cluster, clusters.lock()[0]), (None, None));
    joining.cluster.belongs_to(Uuid::from_u128(77));
    tokio::time::sleep(Duration::from_millis(10)).await;
    joining.call(&one.member, Class::Urgent, b"x").await.unwrap();
    let (caller, _) = one.call(&joining.member, Class::Urgent, b"x").await.unwrap();
    let known = Some(Uuid::from_u128(77));
    assert_eq!((caller.cluster, clusters.lock()[2]), (known, known));
    assert_eq!(wires.dials(), 2, "nothing was connected anew");
}

#[tokio::test(start_paused = true)]
async fn joining_a_cluster_during_a_handshake_is_reported_after_it() {
    let wires = Wires::new();
    // At this rate, sending the first handshake frame (the hello) takes about 200 ms.
    wires.set_rate(600);
    let one = Spec::new(1).start(&wires).await;
    one.echo();
    let joining = Spec::new(2).identity(|identity| identity.cluster = None).start(&wires).await;
    let first = joining.cluster.call(one.member.clone(), Class::Urgent, Bytes::new(), Duration::from_secs(9));
    let first = tokio::spawn(first);
    tokio::time::sleep(Duration::from_millis(100)).await;
    joining.cluster.belongs_to(Uuid::from_u128(77));
    first.await.unwrap().unwrap();
    let seen: Arc<Mutex<Option<Uuid>>> = Arc::default();
    let note = seen.clone();
    one.cluster.serve(Some(Arc::new(move |caller: Caller, _, body| {
        *note.lock() = caller.cluster;
        Box::pin(std::future::ready(Ok(body)))
    })));
    joining.call(&one.member, Class::Urgent, b"x").await.unwrap();
    assert_eq!((*seen.lock(), wires.dials()), (Some(Uuid::from_u128(77)), 1));
}

#[tokio::test(start_paused = true)]
async fn nodes_that_join_different_clusters_disconnect() {
    let wires = Wires::new();
    let fresh = |number| Spec::new(number).identity(|identity| identity.cluster = None);
    let (one, two) = (fresh(1).start(&wires).await, fresh(2).start(&wires).await);
    one.echo();
    two.echo();
    one.call(&two.member, Class::Urgent, b"x").await.unwrap();
    two.call(&one.member, Class::Bulk, b"x").await.unwrap();
    one.cluster.belongs_to(Uuid::from_u128(1));
    two.cluster.belongs_to(Uuid::from_u128(2));
    tokio::time::sleep(Duration::from_secs(3)).await;
    for node in [&one, &two] {
        assert_eq!((node.connections(Class::Urgent, "out"), node.connections(Class::Urgent, "in")), (0, 0));
        assert!(node.audited_refusals().iter().any(|(_, cause)| *cause == Cause::Cluster));
    }
    let refused = one.call(&two.member, Class::Urgent, b"x").await;
    assert!(matches!(refused, Err(CallError::Refused(_))), "{refused:?}");
}

#[tokio::test(start_paused = true)]
async fn every_refusal_is_counted_but_audited_only_once_a_minute() {
    let wires = Wires::new();
    let one = Spec::new(1).start(&wires).await;
    let two = Spec::new(2).identity(|identity| identity.chain_id = "other".to_owned()).start(&wires).await;
    let started = Instant::now();
    while started.elapsed() < Duration::from_secs(90) {
        let _ = two.call(&one.member, Class::Urgent, b"x").await;
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert_eq!(one.audited_refusals().len(), 2);
    assert!(one.told.lock()[1].repeated > 300);
    assert!(one.refusals(By::Us, Cause::Chain) > 500);
}
