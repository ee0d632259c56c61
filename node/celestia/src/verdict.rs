//! Interprets the reply to one broadcast.

use baton_messages::da::DaError;
use http::StatusCode;
use tonic::Status;

use crate::endpoint::{Endpoint, printable};
use crate::proto::{BroadcastResponse, code};
use crate::reply;
use crate::tx::Terms;

/// celestia-app's codes for blobs or a transaction above a limit. They are unique across its codespaces.
const TOO_LARGE: [u32; 3] = [11_138, 11_139, 11_142];
/// The texts with which a gRPC server refuses a request above its size limit, or passes on such a refusal.
const REQUEST_TOO_LARGE: [&str; 3] = ["received message larger than max", "status code 413", "status: 413"];
/// The SDK's words for an unusable fee grant, and their meanings.
const GRANT_FAULTS: [(&str, &str); 4] = [
    ("fee-grant not found", "it was never given, or is revoked, used up or expired"),
    ("fee limit exceeded", "the fee exceeds the rest of its limit"),
    ("fee allowance expired", "it has expired"),
    ("message not allowed", "it does not allow MsgPayForBlobs"),
];

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The node's mempool has the transaction.
    Accepted,
    /// This broadcast has reached no mempool.
    Refused(DaError),
    Unknown(DaError),
}

/// Only a size limit refuses a broadcast without a verdict of the mempool. Any other error may come from a gateway that
/// has forwarded the request.
pub(crate) fn of_failure(node: &Endpoint, status: &Status) -> Verdict {
    let message = status.message();
    if message.contains("tx already exists in mempool") {
        Verdict::Accepted
    } else if REQUEST_TOO_LARGE.iter().any(|text| message.to_ascii_lowercase().contains(text)) {
        Verdict::Refused(DaError::TooBig(printable(message.as_bytes())))
    } else if reply::gateway_status(status) == Some(StatusCode::PAYLOAD_TOO_LARGE) {
        Verdict::Refused(DaError::TooBig(format!(
            "the gateway of consensus node {node} refuses the request's size"
        )))
    } else {
        Verdict::Unknown(node.error(status))
    }
}

/// Like [`of_reply`], but names a granter that cannot pay. The SDK's text names no account.
pub(crate) fn of_payment(reply: BroadcastResponse, terms: &Terms) -> Verdict {
    match (&reply.tx_response, &terms.granter) {
        (Some(response), Some(granter))
            if response.codespace == "sdk" && response.code == code::INSUFFICIENT_FUNDS =>
        {
            Verdict::Refused(DaError::Rejected(format!(
                "insufficient funds: the granter {granter} cannot pay a fee of {} utia",
                terms.fee_utia
            )))
        }
        _ => of_reply(reply),
    }
}

pub(crate) fn of_reply(reply: BroadcastResponse) -> Verdict {
    let Some(reply) = reply.tx_response else {
        return Verdict::Unknown(DaError::Unavailable("the reply to a broadcast is empty".to_owned()));
    };
    let text = format!("{} (code {})", printable(&reply.raw_log), reply.code);
    Verdict::Refused(match (reply.codespace.as_str(), reply.code) {
        (_, 0) | ("sdk", code::IN_MEMPOOL) => return Verdict::Accepted,
        ("sdk", code::WRONG_SEQUENCE) => DaError::AccountSequence(text),
        ("sdk", code::MEMPOOL_FULL) => DaError::NotSent("the consensus node's mempool is full".to_owned()),
        ("sdk", code::TIMEOUT_HEIGHT) => DaError::NotIncluded(text),
        ("sdk", code::TX_TOO_LARGE) => {
            DaError::TooBig("the transaction exceeds the mempool's limit".to_owned())
        }
        (_, code) if TOO_LARGE.contains(&code) => DaError::TooBig(text),
        ("feegrant", _) | ("sdk", code::NOT_FOUND) => {
            // The SDK's own text has both addresses as raw bytes.
            let cause = GRANT_FAULTS.iter().find(|(words, _)| text.contains(*words));
            let cause = cause.map_or(text.as_str(), |(_, cause)| *cause);
            DaError::Rejected(format!("insufficient funds: renew this account's fee grant: {cause}"))
        }
        _ => DaError::Rejected(text),
    })
}

#[cfg(test)]
mod tests {
    use prost::Message;
    use tonic::Code;

    use super::*;
    use crate::endpoint::Target;
    use crate::proto::TxResponse;

    #[test]
    fn a_failed_call_is_no_refusal_without_proof() {
        let node = Endpoint::new(Target::list("node:1", "", false).unwrap().remove(0));
        for code in [
            Code::Unavailable,
            Code::Unknown,
            Code::DeadlineExceeded,
            Code::ResourceExhausted,
            Code::Unauthenticated,
            Code::PermissionDenied,
            Code::Unimplemented,
            Code::NotFound,
        ] {
            assert!(matches!(of_failure(&node, &Status::new(code, "")), Verdict::Unknown(_)));
        }
        assert!(matches!(of_reply(BroadcastResponse::default()), Verdict::Unknown(_)));
        let large = Status::resource_exhausted("grpc: received message larger than max (9 vs. 4)");
        assert!(matches!(of_failure(&node, &large), Verdict::Refused(error) if error.limit() == Some(4)));
    }

    #[test]
    fn a_used_up_grant_is_explained_without_raw_addresses() {
        let raw_log =
            b"\x86Z does not allow to pay fees for ;\xc2: basic allowance: fee limit exceeded".to_vec();
        let tx_response = Some(TxResponse { codespace: "feegrant".to_owned(), code: 2, raw_log });
        let text =
            "insufficient funds: renew this account's fee grant: the fee exceeds the rest of its limit";
        assert_eq!(
            of_reply(BroadcastResponse { tx_response }),
            Verdict::Refused(DaError::Rejected(text.to_owned()))
        );
    }

    proptest::proptest! {
        #[test]
        fn a_refusal_with_raw_bytes_becomes_one_line(raw_log: Vec<u8>) {
            let tx_response = Some(TxResponse { codespace: "sdk".to_owned(), code: code::NOT_FOUND, raw_log });
            let bytes = BroadcastResponse { tx_response }.encode_to_vec();
            let verdict = of_reply(BroadcastResponse::decode(bytes.as_slice()).unwrap());
            let Verdict::Refused(error) = verdict else { panic!("{verdict:?}") };
            assert_eq!(error.reason(), "insufficient_funds");
            assert!(!error.to_string().contains(char::is_control));
        }
    }
}
