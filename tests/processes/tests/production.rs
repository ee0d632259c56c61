//! Runs the guides that deploy a cluster from a plan, and checks a plan's output with the programs that read it.
//!
//! `tests/hosts/run.sh` provides the hosts.

mod scripts;

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::Value;
use sim::process::{Apart, Child, Haproxy, Link, PATIENCE, Weather, baton, free_ports};
use sim::skip;
use tempfile::TempDir;
use tokio::net::UdpSocket;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// The delay between two members, in each direction.
const DELAY: Duration = Duration::from_millis(40);

/// Runs a command, and returns its stdout and stderr.
#[track_caller]
fn run(command: &mut Command) -> (String, String) {
    let output = command.stdin(Stdio::null()).output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    let [stdout, stderr] =
        [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    assert!(output.status.success(), "{command:?}\n{stdout}\n{stderr}");
    (stdout, stderr)
}

/// The directory of the hosts on which a guide runs.
struct Stage(TempDir);

impl Stage {
    fn new() -> Self {
        Self(tempfile::tempdir().expect("a temporary directory"))
    }

    /// Returns a stage whose hosts run systemd and OpenSSH.
    fn real() -> Self {
        for program in ["/lib/systemd/systemd", "/usr/sbin/sshd", "/usr/bin/sudo"] {
            assert!(
                Path::new(program).exists(),
                "{program} is missing: install systemd, openssh-server and sudo"
            );
        }
        let stage = Self::new();
        stage.write("real", "");
        stage
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.0.path().join(name), text).expect("the directory is writable");
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.path().join("operator").join(name)).expect("the script wrote the file")
    }

    fn json(&self, name: &str) -> Value {
        serde_json::from_str(&self.read(name)).expect("the file is JSON")
    }

    /// Runs a guide up to the section `until`, or to its end if that is empty. Returns the operator's stdout.
    fn follow(&self, guide: &str, until: &str) -> String {
        let mut command = Command::new("unshare");
        command.args(["--mount", "--pid", "--fork", "--kill-child", "--mount-proc", "bash"]);
        command.args([format!("{ROOT}/tests/hosts/run.sh"), format!("{ROOT}/docs/operate/{guide}")]);
        run(command.arg(baton()).arg(self.0.path()).arg(until)).0
    }
}

#[test]
fn three_commands_give_three_hosts_a_cluster() {
    if Apart::of("production::three_commands_give_three_hosts_a_cluster") == Apart::Done {
        return;
    }
    let stage = Stage::new();
    stage.write(
        "after.sh",
        "sh cluster/renew.sh cluster.yaml --authority\n\
         ssh root@node3 test -s /var/lib/baton/config/tls/withdrawn\n\
         ssh root@node3 cat /var/lib/baton/config/tls/ca.pem | cmp - cluster/ca/ca.pem\n\
         until_true curl -fsS --data a=b 'http://10.0.0.2:9090/tx?wait=executed' >posted.json",
    );
    let shown = stage.follow("cluster-plan.md", "");
    assert!(shown.contains("node3  witness  10.0.0.3:5001"), "{shown}");
    assert!(stage.json("posted.json")["height"].as_u64() > Some(0));
}

#[test]
fn the_first_guide_gives_three_machines_a_chain() {
    if Apart::of("production::the_first_guide_gives_three_machines_a_chain") == Apart::Done {
        return;
    }
    let stage = Stage::new();
    // The guide starts its own DA server, and a reader is slower than that start.
    stage.write(
        "before.sh",
        r#"kill $! && wait $!
        section() {
            case $1 in
                2.*) baton cluster plan cluster.yaml 2>planned; sh cluster/launch.sh cluster.yaml 2>early || true ;;
                3.*) until_true curl -s -o /dev/null "$DA" ;;
            esac
        }"#,
    );
    stage.write(
        "after.sh",
        r#"until_true curl -fsS -H 'content-type: application/json' http://10.0.0.3:8545 >balance.json \
            -d "{\"jsonrpc\": \"2.0\", \"id\": 1, \"method\": \"eth_getBalance\", \"params\": [\"$OWNER\", \"latest\"]}""#,
    );
    let shown = stage.follow("../start/first-chain.md", "");
    assert!(shown.contains("wallets  http://10.0.0.1:8545") && shown.contains("producing"), "{shown}");
    assert_eq!(stage.json("balance.json")["result"], "0xd3c21bcecceda1000000");
    assert!(!stage.read("planned").contains("batching"), "{}", stage.read("planned"));
    assert!(stage.read("early").contains("baton da --listen 10.0.0.100:26658"), "{}", stage.read("early"));
}

#[test]
fn an_ethereum_node_starts_beside_prometheus() {
    if Apart::offline("production::an_ethereum_node_starts_beside_prometheus", &[]) == Apart::Done {
        return;
    }
    let _prometheus = std::net::TcpListener::bind("127.0.0.1:9090").expect("a free port");
    let script = r#"umask 077; echo secret >passphrase
        "$0" init --insecure-fast-kdf --engine.kind evm --fund-dev-accounts --signer.passphrase_file passphrase
        export BATON_DA_ADDRESS=http://127.0.0.1:1
        "$0" start --kv.listen 127.0.0.1:9090 || [ $? = 75 ]
        "$0" start & trap "kill $!" EXIT
        curl -fsS --retry 60 --retry-delay 1 --retry-connrefused http://127.0.0.1:8545/health/live"#;
    let directory = tempfile::tempdir().expect("a temporary directory");
    let mut shell = Command::new("sh");
    shell.args(["-ec", script]).arg(baton()).current_dir(&directory).env("BATON_HOME", "home");
    let output = shell.output().expect("a shell runs");
    let log = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && log.contains("continuing without POST /tx"), "{log}");
}

#[test]
fn a_launch_from_a_balancer_accepts_a_remote_da_node() {
    if Apart::offline("production::a_launch_from_a_balancer_accepts_a_remote_da_node", &[]) == Apart::Done {
        return;
    }
    // With this setting, which balancers often have, a program can bind any address.
    let script = r#"echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind
        ln -s "$0" baton; echo 'exit 255' >ssh; chmod +x ssh; PATH=$PWD:$PATH
        baton cluster new --owner 0x52908400098527886E0F7030069857D2E4169EE7 --da http://10.0.0.50:26658 10.0.0.1 10.0.0.2 10.0.0.3
        baton cluster plan cluster.yaml --insecure-fast-kdf
        sh cluster/launch.sh cluster.yaml"#;
    let directory = tempfile::tempdir().expect("a temporary directory");
    let output = Command::new("sh").args(["-ec", script]).arg(baton()).current_dir(&directory).output();
    let log = String::from_utf8_lossy(&output.expect("a shell runs").stderr).into_owned();
    assert!(log.contains("step 1 stopped: node1: cannot log in"), "{log}");
}

#[test]
fn five_commands_give_three_namespaces_a_cluster() {
    if Apart::of("production::five_commands_give_three_namespaces_a_cluster") == Apart::Done {
        return;
    }
    let stage = Stage::new();
    stage.write("before.sh", &format!(". '{ROOT}/tests/hosts/namespaces.sh'"));
    stage.write("after.sh", "finish");
    let shown = stage.follow("cluster-plan.md", "");
    assert!(shown.contains("node3  witness  10.0.0.3:5001"), "{shown}");
    assert!(stage.json("posted.json")["height"].as_u64() > Some(0));
}

/// Launches the production guide's cluster, and then runs a command of `runbooks.sh`.
///
/// The archive is in SeaweedFS if `BATON_WEED` names that program, and otherwise in a directory.
fn launch_and_run(test: &'static str, stage: fn() -> Stage, command: &str) {
    if Haproxy::program().is_none() {
        return skip(test, "haproxy", "haproxy is not installed");
    }
    if Apart::of(&format!("production::{test}")) == Apart::Done {
        return;
    }
    let stage = stage();
    stage.write("before.sh", &format!(". '{ROOT}/tests/hosts/runbooks.sh'"));
    stage.write("after.sh", &format!("rpc eth_getBalance \"\\\"$OWNER\\\", \\\"latest\\\"\"\n{command}"));
    let shown = stage.follow("deploy.md", "4. Change");
    assert!((1..=6).all(|number| shown.contains(&format!("  10.0.0.{number}:5001  "))), "{shown}");
    assert!(shown.contains(r#""result":"0xd3c21bcecceda1000000""#), "the owner has a million ether: {shown}");
    println!("{shown}");
}

#[test]
fn the_production_guide_starts_five_members() {
    launch_and_run(
        "the_production_guide_starts_five_members",
        Stage::new,
        "until_true has_voters node{1..5}",
    );
}

#[test]
#[ignore = "takes several minutes"]
fn the_runbooks_survive_a_theft_and_a_total_loss() {
    launch_and_run("the_runbooks_survive_a_theft_and_a_total_loss", Stage::real, "worst_day everything");
}

#[test]
#[ignore = "takes several minutes"]
fn a_restore_keeps_the_last_block_of_a_full_node() {
    launch_and_run("a_restore_keeps_the_last_block_of_a_full_node", Stage::new, "worst_day members");
}

#[test]
#[ignore = "takes several minutes"]
fn the_runbook_recovers_from_a_lost_majority() {
    launch_and_run("the_runbook_recovers_from_a_lost_majority", Stage::real, "lost_majority");
}

/// Needs HAProxy, Prometheus, Alertmanager, and the package that `scripts/safe.sh --fetch` caches.
#[test]
#[ignore = "takes several minutes"]
fn one_plan_gives_a_safe_tls_and_alerts() {
    if Apart::of("production::one_plan_gives_a_safe_tls_and_alerts") == Apart::Done {
        return;
    }
    let stage = Stage::new();
    stage.write("before.sh", &format!(". '{ROOT}/tests/hosts/deploy.sh'"));
    stage.write("after.sh", "finish");
    println!("{}", stage.follow("deploy.md", ""));
}

/// Needs HAProxy, Prometheus and Alertmanager. `BATON_QUIET_SECONDS` sets the time without an election.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes a quarter of an hour"]
async fn the_whole_guide_runs_with_distant_members() {
    if Apart::of("production::the_whole_guide_runs_with_distant_members") == Apart::Done {
        return;
    }
    let seconds: u64 =
        std::env::var("BATON_QUIET_SECONDS").map_or(600, |text| text.parse().expect("a number"));
    let stage = Stage::new();
    let _links = delay(&stage).await;
    stage.write("before.sh", &format!("SECONDS_OF_LOAD={seconds}\n. '{ROOT}/tests/hosts/trial.sh'"));
    stage.write("after.sh", "finish");
    let shown = tokio::task::block_in_place(|| stage.follow("deploy.md", ""));
    println!("{shown}");

    let (before, after, load) =
        (stage.json("before.json"), stage.json("after.json"), stage.json("load.json"));
    let members = after["members"].as_array().expect("the status has members");
    let voters: Vec<_> =
        members.iter().filter(|line| line["voter"] == true).map(|line| &line["name"]).collect();
    assert_eq!(voters, ["node1", "node2", "node3", "node4", "node7"]);
    assert!(before["term"].is_u64() && before["term"] == after["term"], "an election: {before}\n{after}");
    assert!(load["mined"] == load["sent"] && load["mined"].as_u64() > Some(seconds), "{load}");
    println!("{seconds} s in term {}: {load}", after["term"]);
}

/// Delays the traffic between members: with `netem` if the kernel has it, and otherwise with the returned proxies.
async fn delay(stage: &Stage) -> Vec<Link> {
    let netem = format!("root netem delay {}ms", DELAY.as_millis());
    let mut probe = Command::new("unshare");
    probe.args(["--net", "sh", "-c", &format!("tc qdisc add dev lo {netem}")]).stderr(Stdio::null());
    if probe.status().is_ok_and(|status| status.success()) {
        stage.write("netem", &netem);
        return vec![];
    }
    let (mut links, mut dial) = (vec![], vec![]);
    for number in 1..=7 {
        // This process has a network namespace of its own, in which `run.sh` creates the address 10.0.0.100.
        let link = Link::at(Ipv4Addr::UNSPECIFIED, SocketAddr::from(([10, 0, 0, number], 5001))).await;
        link.set(Weather { delay: DELAY, ..Weather::default() });
        dial.push(format!("node{number}@10.0.0.100:{}", link.address().port()));
        links.push(link);
    }
    for number in 1..=7 {
        stage.write(&format!("node{number}.env"), &format!("BATON_RAFT_DIAL={}\n", dial.join(",")));
    }
    links
}

/// Runs a plan with every role and kind of address, and returns its output.
fn planned(stage: &Stage, engine: &str) -> PathBuf {
    let fund = if engine == "evm" { "fund: [0x6B175474E89094C44Da98b954EedeAC495271d0F]" } else { "" };
    let hosts = "a: 127.0.0.1, b: '::1', c: { address: localhost, settings: { rpc.address: ':7331' } }, \
                 w: { address: 127.0.0.2, role: witness }, f: { address: 127.0.0.3, role: full }";
    let da = format!("address: 'http://127.0.0.1:{}', namespace: ns", free_ports(1));
    let name = format!("{engine}.yaml");
    stage.write(
        &name,
        &format!("chain: {{ id: one, {fund} }}\nengine: {engine}\nda: {{ {da} }}\nhosts: {{ {hosts} }}"),
    );
    run(Command::new(baton()).args(["cluster", "plan", "--insecure-fast-kdf", &name]).current_dir(&stage.0));
    stage.0.path().join(engine)
}

/// Returns whether `program` is installed, and otherwise reports that `test` is skipped.
fn has(program: &str, test: &str) -> bool {
    let is_there = Command::new(program).arg("--version").output().is_ok();
    if !is_there {
        skip(test, program, &format!("{program} is not installed"));
    }
    is_there
}

#[test]
fn haproxy_accepts_the_planned_configuration() {
    let Some(haproxy) = Haproxy::program() else {
        return skip("haproxy_accepts_the_planned_configuration", "haproxy", "haproxy is not installed");
    };
    for (engine, server) in [("evm", "server b [::1]:8545\n"), ("kv", "server b [::1]:9090 port 7331\n")] {
        let stage = Stage::new();
        let path = planned(&stage, engine).join("haproxy.cfg");
        let text = fs::read_to_string(&path).expect("the plan has written it");
        // HAProxy warns on a machine without a route to its name server.
        fs::write(&path, text.replace("parse-resolv-conf", "nameserver unused 127.0.0.1:53")).unwrap();
        let (_, warnings) = run(Command::new(&haproxy).args(["-c", "-f"]).arg(&path));
        assert!(!warnings.contains("WARNING"), "{warnings}");
        assert_eq!(text.matches(server).count(), 2, "{text}");
        assert!(
            !text.contains("server w ") && !text.contains("server f ") && !text.contains("BATON_"),
            "{text}"
        );
    }
}

#[tokio::test]
async fn haproxy_follows_a_name_to_its_new_address() {
    let Some(haproxy) = Haproxy::program() else {
        return skip("haproxy_follows_a_name_to_its_new_address", "haproxy", "haproxy is not installed");
    };
    let (stage, port, dns) = (Stage::new(), free_ports(2), UdpSocket::bind("127.0.0.1:0").await.unwrap());
    let config = fs::read_to_string(format!("{ROOT}/contrib/haproxy.cfg")).unwrap();
    let own_dns = format!("nameserver test {}", dns.local_addr().unwrap());
    stage.write("cfg", &config.replace("parse-resolv-conf", &own_dns).replace("libc,none", "none"));
    let mut env = vec![
        ("BATON_LISTEN", format!("127.0.0.1:{port}")),
        ("BATON_MEMBER1", format!("one.test:{}", port + 1)),
    ];
    env.extend(["BATON_MEMBER2", "BATON_MEMBER3"].map(|name| (name, format!("127.0.0.1:{}", port + 1))));
    let (args, log) = (
        ["-db".into(), "-f".into(), stage.0.path().join("cfg").display().to_string()],
        stage.0.path().join("log"),
    );
    let _haproxy = Child::of(&haproxy, "haproxy", &args, &env, &log);
    let moves = async {
        for host in [2, 3] {
            let is_logged = |line: &str| line.starts_with('<') && line.contains(&format!("127.0.0.{host}"));
            while !fs::read_to_string(&log).unwrap().lines().any(is_logged) {
                let mut query = [0; 512];
                let (_, from) = dns.recv_from(&mut query).await.unwrap();
                // The query's id, a reply's header, the question, and one A record.
                let record = [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 1, 0, 4, 127, 0, 0, host];
                let reply =
                    [&query[..2], &[0x81, 0x80, 0, 1, 0, 1, 0, 0, 0, 0], &query[12..26], &record].concat();
                dns.send_to(&reply, from).await.unwrap();
            }
        }
    };
    assert!(tokio::time::timeout(PATIENCE, moves).await.is_ok(), "{:?}", fs::read_to_string(&log));
}

#[test]
fn promtool_accepts_the_planned_configuration() {
    if has("promtool", "promtool_accepts_the_planned_configuration") {
        let stage = Stage::new();
        let path = planned(&stage, "kv").join("prometheus.yml");
        let (shown, _) = run(Command::new("promtool").args(["check", "config"]).arg(&path));
        assert!(shown.contains("alerts.yml"), "{shown}");
        run(Command::new("promtool").args(["test", "rules", &format!("{ROOT}/docs/alerts.test.yml")]));
        assert_eq!(fs::read_to_string(path).expect("promtool has read it").matches(":7331").count(), 5);
    }
}

#[test]
fn systemd_accepts_the_planned_units() {
    if !has("systemd-analyze", "systemd_accepts_the_planned_units") {
        return;
    }
    let stage = Stage::new();
    let out = planned(&stage, "kv");
    for host in ["a", "w", "f"] {
        // The check requires the program to exist.
        let unit = fs::read_to_string(out.join(Path::new("hosts").join(host).join("baton.service")));
        stage.write(
            "baton.service",
            &unit.expect("each host has a unit").replace("/usr/local/bin/baton", "/bin/true"),
        );
        let mut verify = Command::new("systemd-analyze");
        let (_, warnings) =
            run(verify.args(["verify", "--man=no"]).arg(stage.0.path().join("baton.service")));
        assert!(!warnings.contains("baton.service"), "{host}: {warnings}");
    }
}
