//! nginx in front of Celestia's gRPC port, with TLS, as providers run it.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use sim::process::{Child, PATIENCE, free_ports};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

/// An nginx process with two entrances to one server. It is killed on drop.
pub(super) struct Nginx {
    /// The entrance with the request limit that the guide demands.
    pub(super) url: String,
    /// The entrance with nginx's default limit of 1 MiB.
    pub(super) default_url: String,
    /// The self-signed certificate of both.
    pub(super) certificate: PathBuf,
    _child: Child,
}

impl Nginx {
    /// Starts nginx with its files in `directory`, and waits until it listens.
    pub(super) async fn before(server: SocketAddr, directory: &Path) -> Self {
        let identity = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate");
        let certificate = directory.join("nginx.crt");
        fs::write(&certificate, identity.cert.pem()).expect("a file");
        fs::write(directory.join("nginx.key"), identity.signing_key.serialize_pem()).expect("a file");
        let port = free_ports(2);
        let default_port = port + 1;
        let config = format!(
            "daemon off; master_process off; pid nginx.pid; error_log stderr;
            events {{}}
            http {{
                access_log off;
                client_body_temp_path body; proxy_temp_path body; fastcgi_temp_path body;
                uwsgi_temp_path body; scgi_temp_path body;
                ssl_certificate nginx.crt; ssl_certificate_key nginx.key;
                server {{
                    listen 127.0.0.1:{port} ssl http2;
                    client_max_body_size 16m;
                    location / {{ grpc_pass grpc://{server}; }}
                }}
                server {{
                    listen 127.0.0.1:{default_port} ssl http2;
                    location / {{ grpc_pass grpc://{server}; }}
                }}
            }}"
        );
        fs::write(directory.join("nginx.conf"), config).expect("a file");

        let prefix = format!("{}/", directory.display());
        let args = ["-p", &prefix, "-c", "nginx.conf", "-e", "stderr"].map(str::to_owned);
        let child = Child::of(&program(), "nginx", &args, &[], &directory.join("nginx.log"));
        let listens = async {
            while TcpStream::connect(("127.0.0.1", default_port)).await.is_err() {
                sleep(Duration::from_millis(50)).await;
            }
        };
        timeout(PATIENCE, listens).await.expect("nginx listens; see nginx.log");
        Self {
            url: format!("https://127.0.0.1:{port}"),
            default_url: format!("https://127.0.0.1:{default_port}"),
            certificate,
            _child: child,
        }
    }
}

fn program() -> PathBuf {
    let path = std::env::var_os("PATH").unwrap_or_default();
    // Debian installs it outside the `PATH` of ordinary users.
    let places = std::env::split_paths(&path).chain([PathBuf::from("/usr/sbin")]);
    places.map(|place| place.join("nginx")).find(|file| file.is_file()).expect("this trial needs nginx")
}
