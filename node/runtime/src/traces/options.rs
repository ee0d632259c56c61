//! The exporter's options. A setting takes precedence over OpenTelemetry's environment variables.
//!
//! Messages never quote a variable's value, which may be a secret.

use std::collections::BTreeMap;
use std::time::Duration;

use baton_messages::text::decode_lossy;
use baton_ports::http::{self, Proxy};
use percent_encoding::percent_decode_str;
use reqwest::header::{HeaderMap, HeaderName, HeaderValue};
use reqwest::{Certificate, Client, Identity, Url};
use zeroize::Zeroizing;

use crate::config::settings::Settings;
use crate::config::table;

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(5);

/// The destination of spans, and the description of their sender.
pub(super) struct Options {
    pub(super) client: Client,
    pub(super) url: Url,
    pub(super) gzip: bool,
    pub(super) resource: BTreeMap<String, String>,
}

/// A reader of the environment.
pub(super) struct Variables<'a> {
    pub(super) lookup: &'a dyn Fn(&str) -> Option<String>,
    /// Warnings about ignored variables.
    pub(super) ignored: &'a mut Vec<String>,
}

impl Variables<'_> {
    /// Returns the options, or the reason why no span can be exported.
    pub(super) fn options(mut self, settings: &Settings, node: &str) -> Result<Options, String> {
        for (name, off) in [("OTEL_SDK_DISABLED", "true"), ("OTEL_TRACES_EXPORTER", "none")] {
            if self.get(name).is_some_and(|value| value.eq_ignore_ascii_case(off)) {
                return Err(format!("{name} is {off}"));
            }
        }
        self.choice("PROTOCOL", &["http/json"]);
        let gzip = self.choice("COMPRESSION", &["gzip", "none"]) == Some("gzip");
        let url = self.url(settings)?;
        Ok(Options { client: self.client(&url)?, url, gzip, resource: self.resource(settings, node) })
    }

    /// Returns a variable. An empty one counts as unset.
    fn get(&self, name: &str) -> Option<String> {
        (self.lookup)(name).map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
    }

    /// Returns the name of an option's variable: the one for traces if it is set, else the one for all signals.
    fn name(&self, option: &str) -> String {
        let own = format!("OTEL_EXPORTER_OTLP_TRACES_{option}");
        if self.get(&own).is_some() { own } else { format!("OTEL_EXPORTER_OTLP_{option}") }
    }

    /// Parses a variable. An invalid one is reported and counts as unset.
    fn parse<T>(&mut self, name: &str, rule: &str, parse: impl FnOnce(&str) -> Option<T>) -> Option<T> {
        let parsed = parse(&self.get(name)?);
        if parsed.is_none() {
            self.ignored.push(format!("ignoring {name}: it must be {rule}"));
        }
        parsed
    }

    fn choice(&mut self, option: &str, all: &[&'static str]) -> Option<&'static str> {
        self.parse(&self.name(option), &all.join(" or "), |text| {
            all.iter().copied().find(|one| one.eq_ignore_ascii_case(text))
        })
    }

    fn url(&self, settings: &Settings) -> Result<Url, String> {
        let name = self.name("ENDPOINT");
        let is_set = settings.setting(table::INSTRUMENTATION_TRACING_ENDPOINT).is_set();
        let Some(endpoint) = self.get(&name).filter(|_| !is_set) else {
            return of_setting(&settings.value(table::INSTRUMENTATION_TRACING_ENDPOINT)).ok_or_else(|| {
                "instrumentation.tracing_endpoint must be host:port or an HTTP URL".to_owned()
            });
        };
        let mut url = http_url(&endpoint).ok_or_else(|| format!("{name} must be an HTTP URL"))?;
        if name == "OTEL_EXPORTER_OTLP_ENDPOINT" {
            let path = format!("{}/v1/traces", url.path().trim_end_matches('/'));
            url.set_path(&path);
        }
        Ok(url)
    }

    fn client(&mut self, url: &Url) -> Result<Client, String> {
        let headers = self.parse(&self.name("HEADERS"), "a list of HTTP headers like a=1,b=2", headers);
        let roots = match self.file("CERTIFICATE")? {
            Some(pem) => (Certificate::from_pem_bundle(&pem).ok().filter(|roots| !roots.is_empty()))
                .ok_or_else(|| format!("{} must name a PEM certificate", self.name("CERTIFICATE")))?,
            None => http::system_roots(),
        };
        let builder =
            http::trusting(Proxy::UnlessLocal(url), roots).default_headers(headers.unwrap_or_default());
        let millis =
            self.parse(&self.name("TIMEOUT"), "a number of milliseconds", |text| text.parse::<u32>().ok());
        let mut builder = match millis {
            Some(0) => builder,
            Some(millis) => builder.timeout(Duration::from_millis(millis.into())),
            None => builder.timeout(DEFAULT_TIMEOUT),
        };
        let (cert, key) = (self.file("CLIENT_CERTIFICATE")?, self.file("CLIENT_KEY")?);
        if cert.is_some() || key.is_some() {
            let (cert, key) = (cert.unwrap_or_default(), key.unwrap_or_default());
            let pem = Zeroizing::new([cert.as_slice(), key.as_slice()].join(&b'\n'));
            builder = builder.identity(Identity::from_pem(&pem).map_err(|_| {
                let (cert, key) = (self.name("CLIENT_CERTIFICATE"), self.name("CLIENT_KEY"));
                format!("{cert} and {key} must name a PEM certificate and its key")
            })?);
        }
        builder.build().map_err(|error| format!("cannot use the certificates for the collector: {error}"))
    }

    fn file(&self, option: &str) -> Result<Option<Zeroizing<Vec<u8>>>, String> {
        let name = self.name(option);
        let Some(path) = self.get(&name) else { return Ok(None) };
        let pem = std::fs::read(path).map_err(|error| format!("cannot read the file in {name}: {error}"))?;
        let pem = Zeroizing::new(pem);
        Ok(Some(Zeroizing::new(decode_lossy(&pem).into_owned().into_bytes())))
    }

    fn resource(&mut self, settings: &Settings, node: &str) -> BTreeMap<String, String> {
        let service = settings.value(table::INSTRUMENTATION_TRACING_SERVICE_NAME);
        let mut all = BTreeMap::from([
            ("service.name".to_owned(), service.clone()),
            ("service.instance.id".to_owned(), node.to_owned()),
            ("service.version".to_owned(), env!("CARGO_PKG_VERSION").to_owned()),
        ]);
        all.extend(self.parse("OTEL_RESOURCE_ATTRIBUTES", "a list like a=1,b=2", pairs).unwrap_or_default());
        let is_set = settings.setting(table::INSTRUMENTATION_TRACING_SERVICE_NAME).is_set();
        let service = if is_set { Some(service) } else { self.get("OTEL_SERVICE_NAME") };
        all.extend(service.map(|service| ("service.name".to_owned(), service)));
        all
    }
}

/// Reads an endpoint as ev-node does: the scheme defaults to `http`, and the path to `/v1/traces`.
fn of_setting(endpoint: &str) -> Option<Url> {
    let scheme = if endpoint.contains("://") { "" } else { "http://" };
    let mut url = http_url(&format!("{scheme}{endpoint}"))?;
    if url.path() == "/" {
        url.set_path("/v1/traces");
    }
    Some(url)
}

fn http_url(text: &str) -> Option<Url> {
    Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"))
}

/// Parses `a=1,b=2`, with percent-encoding.
fn pairs(list: &str) -> Option<Vec<(String, String)>> {
    let decode = |text: &str| percent_decode_str(text.trim()).decode_utf8().ok().map(String::from);
    let pair = |text: &str| {
        let (key, value) = text.split_once('=')?;
        decode(key).filter(|key| !key.is_empty()).zip(decode(value))
    };
    list.split(',').filter(|text| !text.trim().is_empty()).map(pair).collect()
}

fn headers(list: &str) -> Option<HeaderMap> {
    let mut all = HeaderMap::new();
    for (name, value) in pairs(list)? {
        let mut value = HeaderValue::from_bytes(value.as_bytes()).ok()?;
        value.set_sensitive(true);
        all.insert(HeaderName::from_bytes(name.as_bytes()).ok()?, value);
    }
    Some(all)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::settings::{Env, Flags};

    const BASE: (&str, &str) = ("OTEL_EXPORTER_OTLP_ENDPOINT", "https://localhost/otlp/");

    fn read(flags: &[(&'static str, &str)], env: &[(&str, &str)]) -> (Result<Options, String>, Vec<String>) {
        let flags = Flags(flags.iter().map(|(name, value)| (*name, (*value).to_owned())).collect());
        let settings = Settings::gather(None, &flags, &Env::default()).unwrap();
        let lookup = |name: &str| env.iter().find(|one| one.0 == name).map(|one| one.1.to_owned());
        let mut ignored = vec![];
        let options = Variables { lookup: &lookup, ignored: &mut ignored }.options(&settings, "n1");
        (options, ignored)
    }

    #[test]
    fn the_most_specific_endpoint_applies() {
        let own = ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "http://localhost:1");
        let flag = ("instrumentation.tracing_endpoint", "localhost:2");
        for ((options, _), url) in [
            (read(&[], &[]), "http://localhost:4318/v1/traces"),
            (read(&[], &[BASE, (own.0, "")]), "https://localhost/otlp/v1/traces"),
            (read(&[], &[BASE, own]), "http://localhost:1/"),
            (read(&[flag], &[BASE, own]), "http://localhost:2/v1/traces"),
        ] {
            assert_eq!(options.unwrap().url.as_str(), url);
        }
    }

    #[test]
    fn the_most_specific_service_name_applies() {
        let env = [("OTEL_RESOURCE_ATTRIBUTES", "service.name=a,zone=x%2Cy"), ("OTEL_SERVICE_NAME", "b")];
        let flag = ("instrumentation.tracing_service_name", "c");
        for ((options, _), name) in
            [(read(&[], &env[..1]), "a"), (read(&[], &env), "b"), (read(&[flag], &env), "c")]
        {
            let resource = options.unwrap().resource;
            assert_eq!(["service.name", "zone"].map(|key| resource[key].as_str()), [name, "x,y"]);
        }
    }

    #[test]
    fn headers_are_trimmed_and_decoded() {
        let all = headers("Authorization=Basic%20a+b==, x-team = 7,").unwrap();
        assert_eq!(all["authorization"], "Basic a+b==");
        assert_eq!(all["x-team"], "7");
        assert!(["a", "=1", "a b=1", "a=1%0A"].into_iter().all(|list| headers(list).is_none()));
    }

    #[test]
    fn an_invalid_variable_is_named_but_not_quoted() {
        let optional = ["HEADERS", "TIMEOUT", "COMPRESSION", "PROTOCOL"];
        for option in optional.into_iter().chain(["ENDPOINT", "CERTIFICATE", "CLIENT_KEY"]) {
            let name = format!("OTEL_EXPORTER_OTLP_{option}");
            let (options, ignored) = read(&[], &[(name.as_str(), "secret")]);
            assert_eq!(options.is_ok(), optional.contains(&option), "{name}");
            let message = options.err().unwrap_or_else(|| ignored.concat());
            assert!(message.contains(&name) && !message.contains("secret"), "{message}");
        }
    }

    #[test]
    fn the_environment_can_disable_the_export() {
        assert!(read(&[], &[("OTEL_SDK_DISABLED", "TRUE")]).0.is_err());
        assert!(read(&[], &[("OTEL_TRACES_EXPORTER", "none")]).0.is_err());
    }
}
