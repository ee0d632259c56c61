//! Tests of certificate validation and renewal.

use std::os::unix::fs::PermissionsExt;

use baton_base::exit::{ExitCode, ExitError};
use baton_ports::signer::files::FileError;

use super::*;
use crate::cluster::metrics::{By, ReloadLabels};

fn directory(home: &tempfile::TempDir, node: &str) -> std::path::PathBuf {
    home.path().join(node)
}

async fn refused_start(spec: Spec) -> TlsError {
    let wires = Wires::new();
    let host = wires.host(&spec.config.listen);
    match spec.listen(host).await {
        Ok(_) => panic!("it started"),
        Err(ListenError::Tls(error)) => error,
        Err(error) => panic!("{error}"),
    }
}

/// Asserts that a call from `two` to `one` is refused with a rustls error that contains `why`. Also asserts
/// that both nodes report the refusal. `by` is the side that refuses, as seen from `two`.
async fn assert_refused(one: Spec, two: Spec, by: By, why: &str) {
    let wires = Wires::new();
    let (one, two) = (one.start(&wires).await, two.start(&wires).await);
    one.echo();
    let refused = two.call(&one.member, Class::Urgent, b"x").await;
    let Err(CallError::Refused(reason)) = &refused else { panic!("{refused:?}") };
    assert!(reason.contains(why), "{reason}");
    tokio::time::sleep(Duration::from_millis(10)).await;
    let other = if by == By::Us { By::Them } else { By::Us };
    assert_eq!(
        (two.audited_refusals(), one.audited_refusals()),
        (vec![(by, Cause::Certificate)], vec![(other, Cause::Certificate)])
    );
}

#[tokio::test(start_paused = true)]
async fn a_certificate_of_another_authority_is_refused_on_both_sides() {
    let home = tempfile::tempdir().unwrap();
    certify(&authority(), "n1", &directory(&home, "n1"), 100);
    certify(&authority(), "n2", &directory(&home, "n2"), 100);
    let spec = |number: u8| Spec::new(number).certified(&directory(&home, &format!("n{number}")));
    // The dialling node verifies the peer's certificate first, so it is the one that refuses.
    assert_refused(spec(1), spec(2), By::Us, "UnknownIssuer").await;
    // Now n2 trusts the CA of n1, but n1 does not trust the CA of n2.
    let both = [directory(&home, "n1"), directory(&home, "n2")]
        .map(|node| std::fs::read_to_string(node.join("ca.pem")).unwrap());
    std::fs::write(directory(&home, "n2").join("ca.pem"), both.concat()).unwrap();
    assert_refused(spec(1), spec(2), By::Them, "UnknownCA").await;
}

#[tokio::test(start_paused = true)]
async fn an_expired_certificate_is_refused_on_both_sides() {
    let home = tempfile::tempdir().unwrap();
    let authority = authority();
    certify(&authority, "n1", &directory(&home, "n1"), 100);
    certify(&authority, "n2", &directory(&home, "n2"), 10);
    let (one, two) =
        (Spec::new(1).certified(&directory(&home, "n1")), Spec::new(2).certified(&directory(&home, "n2")));
    one.clock.0.store(11 * DAY, Ordering::Relaxed);
    assert_refused(one.clone(), two.clone(), By::Them, "CertificateExpired").await;
    assert_refused(two, one, By::Us, "expired").await;
}

#[tokio::test(start_paused = true)]
async fn a_node_name_that_differs_from_its_certificate_is_refused() {
    let home = tempfile::tempdir().unwrap();
    let authority = authority();
    certify(&authority, "n1", &directory(&home, "n1"), 100);
    certify(&authority, "n3", &directory(&home, "n3"), 100);
    let wires = Wires::new();
    let one = Spec::new(1).certified(&directory(&home, "n1")).start(&wires).await;
    one.echo();
    let three = Spec::new(3).certified(&directory(&home, "n3")).start(&wires).await;
    // n3 has a valid certificate and impersonates n2.
    let mut posing = three.cluster.shared.gate.hello(Class::Urgent);
    posing.name = "n2".to_owned();
    let tls = three.cluster.shared.gate.tls.as_ref().unwrap();
    let (stream, _) = wires.host("127.0.0.3:1").connect(&one.member.address).await.unwrap();
    let mut stream = tls.connector().connect(tls::server_name("n1"), stream).await.unwrap();
    posing.frame().write(&mut stream).await.unwrap();
    let mut frames = tokio_util::codec::FramedRead::new(stream, frame::Frames::up_to(frame::HELLO));
    let answer = futures::StreamExt::next(&mut frames).await.unwrap().unwrap();
    let frame::Frame::Refused(text) = answer else { panic!("{answer:?}") };
    let refusal = hello::Refusal::parse(&text);
    assert!(refusal.cause == Cause::Name && refusal.reason.contains("n2") && refusal.reason.contains("n3"));
    assert_eq!(one.audited_refusals(), [(By::Us, Cause::Name)]);
}

#[tokio::test(start_paused = true)]
async fn joining_by_address_learns_the_name_from_the_certificate() {
    let home = tempfile::tempdir().unwrap();
    let authority = authority();
    for name in ["n1", "n2"] {
        certify(&authority, name, &directory(&home, name), 100);
    }
    let wires = Wires::new();
    let one = Spec::new(1).certified(&directory(&home, "n1")).start(&wires).await;
    let two = Spec::new(2).certified(&directory(&home, "n2")).start(&wires).await;
    one.echo();
    let by_address = Member { address: one.member.address.clone(), ..Member::default() };
    let (caller, _) = two.call(&by_address, Class::Bulk, b"x").await.unwrap();
    assert_eq!((caller.name.as_str(), caller.storage), ("n1", one.member.storage));
}

#[tokio::test(start_paused = true)]
async fn certificates_are_renewed_without_a_restart() {
    let home = tempfile::tempdir().unwrap();
    let old = authority();
    for name in ["n1", "n2"] {
        certify(&old, name, &directory(&home, name), 5);
    }
    let wires = Wires::new();
    let specs = [1, 2].map(|number| Spec::new(number).certified(&directory(&home, &format!("n{number}"))));
    let clocks = specs.clone().map(|spec| spec.clock);
    let [one, two] = specs;
    let (one, two) = (one.start(&wires).await, two.start(&wires).await);
    one.echo();
    two.call(&one.member, Class::Urgent, b"x").await.unwrap();
    assert_eq!(one.metrics.certificate_expiry.get(), 5 * i64::try_from(DAY).unwrap());

    // The certificates expire. The open connection still works, but new connections are refused.
    clocks.iter().for_each(|clock| clock.0.store(6 * DAY, Ordering::Relaxed));
    two.call(&one.member, Class::Urgent, b"x").await.unwrap();
    assert!(matches!(two.call(&one.member, Class::Append, b"x").await, Err(CallError::Refused(_))));
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!(one.metrics.certificate_expiry.get(), -i64::try_from(DAY).unwrap());

    // Install certificates from a new CA, but keep the old key. The key does not match, so the reload fails
    // and the old certificates remain in use.
    let new = authority();
    let key = std::fs::read(directory(&home, "n1").join("node.key")).unwrap();
    certify(&new, "n1", &directory(&home, "n1"), 100);
    let new_key = std::fs::read(directory(&home, "n1").join("node.key")).unwrap();
    std::fs::write(directory(&home, "n1").join("node.key"), key).unwrap();
    tokio::time::sleep(Duration::from_secs(60)).await;
    let reloads =
        |node: &Node<Host>, outcome| node.metrics.reloads.get_or_create(&ReloadLabels { outcome }).get();
    assert_eq!((reloads(&one, "refused"), reloads(&one, "loaded")), (1, 0), "told once, not every 30 s");

    std::fs::write(directory(&home, "n1").join("node.key"), new_key).unwrap();
    certify(&new, "n2", &directory(&home, "n2"), 100);
    tokio::time::sleep(Duration::from_secs(2)).await;
    let (caller, _) = two.call(&one.member, Class::Append, b"x").await.unwrap();
    assert_eq!(caller.name, "n1");
    assert_eq!((reloads(&one, "loaded"), reloads(&two, "loaded")), (1, 1));
    assert_eq!(one.metrics.certificate_expiry.get(), 94 * i64::try_from(DAY).unwrap());
}

#[tokio::test(start_paused = true)]
async fn a_future_certificate_is_loaded_once_it_becomes_valid() {
    let home = tempfile::tempdir().unwrap();
    let authority = authority();
    let own = directory(&home, "n1");
    certify(&authority, "n1", &own, 5);
    let spec = Spec::new(1).certified(&own);
    let clock = spec.clock.clone();
    let one = spec.start(&Wires::new()).await;
    // Install the next certificate one day before it becomes valid.
    let validity = Validity { from: NOW + DAY, to: NOW + 100 * DAY };
    let pair = make_node(&authority, "n1", &[], validity).unwrap();
    std::fs::write(own.join("node.pem"), pair.cert).unwrap();
    std::fs::write(own.join("node.key"), &*pair.key).unwrap();
    tokio::time::sleep(Duration::from_secs(20)).await;
    let outcomes = |outcome| one.metrics.reloads.get_or_create(&ReloadLabels { outcome }).get();
    assert_eq!((outcomes("refused"), outcomes("loaded")), (1, 0));
    clock.0.store(2 * DAY, Ordering::Relaxed);
    tokio::time::sleep(Duration::from_secs(600)).await;
    assert_eq!(outcomes("loaded"), 1);
    assert_eq!(one.metrics.certificate_expiry.get(), 98 * i64::try_from(DAY).unwrap());
}

#[test]
fn startup_retries_a_future_certificate_but_not_an_expired_one() {
    let home = tempfile::tempdir().unwrap();
    let own = directory(&home, "n1");
    certify(&authority(), "n1", &own, 100);
    let code_at = |offset: i64| {
        let now = ManualClock(Arc::new(AtomicU64::new(offset.cast_unsigned())));
        let refused = tls::check(&files_in(&own), "n1", &World::new(Arc::new(now), 0));
        refused.err().map(|error| ExitError::from(error).code)
    };
    let day = i64::try_from(DAY).unwrap();
    assert_eq!(code_at(0), None);
    // A certificate that is not valid yet gives the exit code `RetryLater`. The machine may have just booted,
    // and its clock may not be synchronised yet.
    assert_eq!(code_at(-2 * day), Some(ExitCode::RetryLater), "the node's begins later");
    assert_eq!(code_at(-20 * day), Some(ExitCode::RetryLater), "the authority's too");
    assert_eq!(code_at(200 * day), Some(ExitCode::Config));
}

#[tokio::test(start_paused = true)]
async fn invalid_tls_files_fail_the_start_and_name_the_remedy() {
    let home = tempfile::tempdir().unwrap();
    let authority = authority();
    let node = directory(&home, "n1");
    let spec = || Spec::new(1).certified(&node);

    assert!(matches!(refused_start(spec()).await, TlsError::File(FileError::Missing { .. })));
    certify(&authority, "n2", &node, 100);
    let refused = refused_start(spec()).await;
    assert!(matches!(&refused, TlsError::Name { names, .. } if names == "n2"), "{refused}");
    assert!(refused.to_string().contains("`baton tls node n1`"), "{refused}");

    certify(&authority, "n1", &node, 100);
    std::fs::set_permissions(node.join("node.key"), std::fs::Permissions::from_mode(0o644)).unwrap();
    let refused = refused_start(spec()).await;
    assert!(refused.to_string().contains("chmod 600"), "{refused}");
    certify(&authority, "n1", &node, 100);

    let late = spec();
    late.clock.0.store(200 * DAY, Ordering::Relaxed);
    let refused = refused_start(late).await;
    assert!(
        matches!(&refused, TlsError::Untrusted { reason, .. } if reason.contains("expired")),
        "{refused}"
    );

    std::fs::write(node.join("ca.pem"), super::authority().cert).unwrap();
    assert!(matches!(refused_start(spec()).await, TlsError::Untrusted { .. }));
    std::fs::write(node.join("ca.pem"), "nothing").unwrap();
    assert!(matches!(refused_start(spec()).await, TlsError::Content { .. }));

    certify(&authority, "n1", &node, 100);
    let key = std::fs::read(node.join("node.key")).unwrap();
    certify(&authority, "n1", &node, 100);
    std::fs::write(node.join("node.key"), key).unwrap();
    assert!(matches!(refused_start(spec()).await, TlsError::Mismatch { .. }));
}

#[tokio::test]
async fn pem_files_may_have_indentation_crlf_and_a_bom() {
    let home = tempfile::tempdir().unwrap();
    let node = directory(&home, "n1");
    certify(&authority(), "n1", &node, 100);
    for name in ["ca.pem", "node.pem", "node.key"] {
        let clean = std::fs::read_to_string(node.join(name)).unwrap();
        // Simulate a copy from a YAML file on Windows: indentation, CRLF and a byte order mark.
        let saved: String = clean.lines().map(|line| format!("    {line}\r\n")).collect();
        std::fs::write(node.join(name), format!("\u{feff}{saved}")).unwrap();
    }
    let one = Spec::new(1).certified(&node).start_on_tcp().await;
    one.echo();
}

#[tokio::test]
async fn tls_and_plaintext_do_not_mix() {
    let home = tempfile::tempdir().unwrap();
    certify(&authority(), "n1", &directory(&home, "n1"), 100);
    let one = Spec::new(1).certified(&directory(&home, "n1")).start_on_tcp().await;
    let two = Spec::new(2).start_on_tcp().await;
    one.echo();
    two.echo();
    assert!(two.call(&one.member, Class::Urgent, b"x").await.is_err());
    assert!(one.call(&two.member, Class::Urgent, b"x").await.is_err());
    until("counted", || [&one, &two].iter().all(|node| node.refusals(By::Us, Cause::Malformed) > 0)).await;
}
