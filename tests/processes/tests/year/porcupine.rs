//! Hands the clients' record to Porcupine, through the program in `tests/porcupine`.

use serde_json::{Value, json};

use crate::shell::Shell;

pub fn program() -> Option<String> {
    std::env::var("BATON_PORCUPINE").ok()
}

/// Returns the verdict, which is an error unless the history is linearizable.
pub async fn judge(sh: &Shell, history: &[Value]) -> Result<String, String> {
    let Some(program) = program() else { return Ok("without Porcupine".to_owned()) };
    sh.write("history.jsonl", &history.iter().map(Value::to_string).collect::<Vec<_>>().join("\n"));
    let output = sh.attempt(&format!("'{program}' history.jsonl history.html")).await;
    if output.code == Some(0) { Ok(output.stdout) } else { Err(output.text) }
}

#[tokio::test]
async fn porcupine_judges_the_clients_record() {
    if program().is_none() {
        let reason = "BATON_PORCUPINE is not set: scripts/porcupine.sh needs Go";
        return sim::skip("porcupine_judges_the_clients_record", "porcupine", reason);
    }
    let directory = tempfile::tempdir().expect("a temporary directory");
    let sh = Shell::new(directory.path());
    for (after_a_transfer, is_linearizable) in [
        ([("latest", 0), ("pending", 1)], true),
        ([("loss", 0), ("send", 0)], true),
        ([("begin", 7), ("send", 7)], true),
        ([("begin", 7), ("pending", 6)], false),
        ([("latest", 0), ("pending", 0)], false),
        ([("latest", 1), ("latest", 0)], false),
        ([("latest", 1), ("latest", 2)], false),
        ([("loss", 0), ("latest", 1)], false),
    ] {
        let operations = [("send", 0)].into_iter().chain(after_a_transfer).enumerate();
        let history: Vec<_> = operations
            .map(
                |(time, (kind, nonce))| json!({ "kind": kind, "nonce": nonce, "call": time, "return": time }),
            )
            .collect();
        assert_eq!(judge(&sh, &history).await.is_ok(), is_linearizable, "{after_a_transfer:?}");
    }
}
