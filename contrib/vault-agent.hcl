# Vault Agent beside a member: it renews the member's certificate, and adds a token to its signing requests.
# See docs/operate/certificates.md. Run it as the node's user, in /var/lib/baton-vault:
#
#   VAULT_ADDR=https://vault.example:8200 NODE=node1 NODE_IP=10.0.0.1 vault agent -config vault-agent.hcl

auto_auth {
  method "approle" {
    config = {
      role_id_file_path                   = "role-id"
      secret_id_file_path                 = "secret-id"
      remove_secret_id_file_after_reading = false
    }
  }
}

# By default, the agent renews so late that BatonDeadline would fire first.
template_config {
  lease_renewal_threshold = 0.5
}

# Certificate and key share a file, so that they change together.
template {
  destination = "node.pem"
  perms       = "0600"
  contents    = <<END
{{ with secret (print "pki/issue/" (env "NODE")) (print "common_name=" (env "NODE")) (print "ip_sans=" (env "NODE_IP")) }}
{{ .Data.certificate }}
{{ .Data.issuing_ca }}
{{ .Data.private_key }}
{{ end }}
END
}

# Only for a sequencer key in Vault. Every process on this machine can use the token through this port.
api_proxy {
  use_auto_auth_token = true
}

listener "tcp" {
  address                = "127.0.0.1:8100"
  tls_disable            = true
  require_request_header = true
}
