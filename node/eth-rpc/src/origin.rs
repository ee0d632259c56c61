//! Compares a configured web origin with the one that a browser sends.

/// Returns whether `sent` is the origin of an address, which may be copied from a browser's address bar.
///
/// A browser sends scheme, host and port in lower case, without a path and without the scheme's default port.
pub(crate) fn matches(address: &str, sent: &[u8]) -> bool {
    let lower = address.to_ascii_lowercase();
    let Some((scheme, rest)) = lower.split_once("://") else { return address.as_bytes() == sent };
    let host = rest.split(['/', '?', '#']).next().unwrap_or(rest);
    let host = match scheme {
        "https" => host.strip_suffix(":443").unwrap_or(host),
        "http" => host.strip_suffix(":80").unwrap_or(host),
        _ => host,
    };
    address.as_bytes() == sent || format!("{scheme}://{host}").as_bytes() == sent
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_address_matches_its_origin_and_no_other() {
        for (address, is_same) in [
            ("https://app.test", true),
            ("https://app.test/", true),
            ("HTTPS://App.Test:443/swap?a=1", true),
            ("https://app.test:8443/", false),
            ("https://app.test:80", false),
            ("http://app.test/", false),
            ("https://app.test.other.test/", false),
            ("app.test", false),
        ] {
            assert_eq!(super::matches(address, b"https://app.test"), is_same, "{address}");
        }
    }
}
