//! Runs the probe of the old sequencer through the replies of a gateway.

use gateway::{Gateway, table};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpSocket};

use super::*;

#[tokio::test]
async fn no_gateway_reply_shows_a_stopped_sequencer() {
    let gateway = Gateway::start();
    for reply in table() {
        gateway.inject(reply);
        assert_eq!(old_sequencer(&gateway.address().to_string()).await, Old::Answers, "{reply}");
    }
}

#[tokio::test]
async fn a_redirect_to_a_closed_port_shows_no_stop() {
    // A socket that is bound and does not listen refuses connections.
    let closed = TcpSocket::new_v4().unwrap();
    closed.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let reply = format!("HTTP/1.1 302 Found\r\nlocation: http://{}/\r\n\r\n", closed.local_addr().unwrap());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        let mut stream = BufReader::new(listener.accept().await.unwrap().0);
        while stream.read_line(&mut String::new()).await.unwrap() > "\r\n".len() {}
        stream.write_all(reply.as_bytes()).await.unwrap();
    });
    assert_eq!(old_sequencer(&address).await, Old::Answers);
}
