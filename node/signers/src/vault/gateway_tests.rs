//! Runs Vault's health check and the renewal of its token through the replies of a gateway.

use gateway::{Gateway, table};
use signer_fixtures::write_secret;

use super::*;

#[tokio::test]
async fn no_gateway_reply_shows_health_or_ends_renewals() {
    let (gateway, directory) = (Gateway::start(), tempfile::tempdir().unwrap());
    let token = directory.path().join("token");
    write_secret(&token, "token");
    let settings = Vault {
        address: Some(gateway.url()),
        mount: "transit".into(),
        key: "k".into(),
        token_file: Some(token),
        ..Vault::default()
    };
    let client = Client::new(&settings, Duration::from_secs(60)).unwrap();
    let mut believed = vec![];
    for reply in table() {
        gateway.inject(reply);
        if client.server.is_healthy().await {
            believed.push(format!("{reply}: healthy"));
        }
        let renewal = client.renew().await;
        if !renewal.as_ref().is_err_and(Error::is_transient) {
            believed.push(format!("{reply}: renewal: {renewal:?}"));
        }
    }
    assert!(believed.is_empty(), "{believed:#?}");
    assert!(gateway.injected() >= table().len());
}
