//! The apiserver's flags.

use std::net::SocketAddr;
use std::path::PathBuf;

use balsa_process::tls::TlsFiles;
use k8s_openapi::jiff::Timestamp;

use crate::admission::pod_security;
use crate::admission::switches::PlugIn;
use crate::allocation::range::{Networks, PortRange};
use crate::audit::AuditFlags;
use crate::authn::front_proxy::FrontProxyFlags;
use crate::authn::oidc::OidcFlags;
use crate::dial::tcp::NetworkFlags;
use crate::flow::config::Limits;
use crate::pipeline::injected::StandingFaults;
use crate::storage::etcd::Timeouts;

/// Flags; each may also be given as `BALSA_<FLAG>`.
#[derive(Debug, Clone, clap::Parser)]
#[command(name = "balsa-apiserver", about = "The Kubernetes API on an etcd v3 store")]
pub struct Config {
    /// This apiserver's name.
    #[arg(long, env = "BALSA_NAME", default_value = "apiserver")]
    pub name: String,
    /// The store's client URLs, separated by commas.
    #[arg(long, env = "BALSA_STORE_ENDPOINTS", value_delimiter = ',', required = true)]
    pub store_endpoints: Vec<String>,
    /// How long to wait for the store; no flag.
    #[arg(skip)]
    pub store_timeouts: Timeouts,
    /// Listen address of the REST API.
    #[arg(long, env = "BALSA_LISTEN", default_value = "127.0.0.1:6443")]
    pub listen: SocketAddr,
    /// IP address advertised to the cluster (default: detected).
    #[arg(long, env = "BALSA_ADVERTISE_ADDRESS")]
    pub advertise_address: Option<std::net::IpAddr>,
    /// Serve a read-only view of the cluster at this store revision, which must not be compacted.
    #[arg(long, env = "BALSA_AT_REVISION", value_name = "REVISION")]
    pub at_revision: Option<u64>,
    /// Timestamp of --at-revision, used for ages in tables.
    #[arg(long, env = "BALSA_AT_TIME", value_name = "TIME", requires = "at_revision")]
    pub at_time: Option<Timestamp>,
    /// Listen address of the gRPC API.
    #[arg(long, env = "BALSA_LISTEN_GRPC", default_value = "127.0.0.1:6444")]
    pub listen_grpc: SocketAddr,
    /// RSA or P-256 private keys (PEM), separated by commas: the first signs ServiceAccount tokens, all of them check
    /// them. Without a key, tokens are invalid after a restart.
    #[arg(long, env = "BALSA_SERVICE_ACCOUNT_KEY", value_name = "FILE", value_delimiter = ',')]
    pub service_account_key: Vec<PathBuf>,
    /// Accepted token audiences, separated by commas (default: the issuer).
    #[arg(long, env = "BALSA_API_AUDIENCES", value_delimiter = ',')]
    pub api_audiences: Vec<String>,
    /// JWKS URI in the OpenID discovery document (default: derived from the issuer).
    #[arg(long, env = "BALSA_SERVICE_ACCOUNT_JWKS_URI", default_value = "")]
    pub service_account_jwks_uri: String,
    /// Static token file: lines of `token,user,uid,"group1,group2"`.
    #[arg(long, env = "BALSA_TOKEN_AUTH_FILE", value_name = "FILE")]
    pub token_auth_file: Option<PathBuf>,
    /// Accept bootstrap tokens, stored as Secrets in kube-system.
    #[arg(long, env = "BALSA_ENABLE_BOOTSTRAP_TOKEN_AUTH", action = clap::ArgAction::Set, num_args = 0..=1, default_value_t = false, default_missing_value = "true")]
    pub enable_bootstrap_token_auth: bool,
    /// Accept requests without credentials as system:anonymous.
    #[arg(long, env = "BALSA_ANONYMOUS_AUTH", action = clap::ArgAction::Set, num_args = 0..=1, default_value_t = false, default_missing_value = "true")]
    pub anonymous_auth: bool,
    /// Login by OpenID Connect.
    #[command(flatten)]
    pub oidc: OidcFlags,
    /// Proxies in front.
    #[command(flatten)]
    pub requestheader: FrontProxyFlags,
    /// How many requests run at once.
    #[command(flatten)]
    pub limits: Limits,
    /// Maximum concurrent streams per HTTP/2 connection, watches included.
    #[arg(long, env = "BALSA_HTTP2_MAX_STREAMS_PER_CONNECTION", default_value_t = 1000)]
    pub http2_max_streams_per_connection: u32,
    /// EncryptionConfiguration file (YAML) for encryption at rest.
    #[arg(long, env = "BALSA_ENCRYPTION_PROVIDER_CONFIG", value_name = "FILE")]
    pub encryption_provider_config: Option<PathBuf>,
    /// The audit log.
    #[command(flatten)]
    pub audit: AuditFlags,
    /// The issuer in ServiceAccount tokens.
    #[arg(
        long,
        env = "BALSA_SERVICE_ACCOUNT_ISSUER",
        default_value = "https://kubernetes.default.svc.cluster.local"
    )]
    pub service_account_issuer: String,
    /// Admission plug-ins to switch on, separated by commas. Only PodNodeSelector is off by default.
    #[arg(long, env = "BALSA_ENABLE_ADMISSION_PLUGINS", value_delimiter = ',')]
    pub enable_admission_plugins: Vec<PlugIn>,
    /// Admission plug-ins to switch off, separated by commas.
    #[arg(long, env = "BALSA_DISABLE_ADMISSION_PLUGINS", value_delimiter = ',')]
    pub disable_admission_plugins: Vec<PlugIn>,
    /// An AdmissionConfiguration with the defaults and exemptions of the plug-in PodSecurity.
    #[arg(long, env = "BALSA_ADMISSION_CONTROL_CONFIG_FILE", value_name = "FILE")]
    pub admission_control_config_file: Option<std::path::PathBuf>,
    /// Create the Service kube-dns and the storage classes, which Balsa's nodes serve.
    #[arg(long, env = "BALSA_ADDONS", default_value_t = true, action = clap::ArgAction::Set, value_name = "BOOL")]
    pub addons: bool,
    /// Add the storage class `standard`, which is like `node-local`. In a new cluster it is the default, as on kind.
    #[arg(long, env = "BALSA_STANDARD_STORAGE_CLASS")]
    pub standard_storage_class: bool,
    /// IP range for the cluster IPs of Services; for dual-stack an IPv4 and an IPv6 range, comma-separated.
    #[arg(long, env = "BALSA_SERVICE_CIDR", default_value = "10.96.0.0/16")]
    pub service_cidr: Networks,
    /// Node port range for NodePort and LoadBalancer Services.
    #[arg(long, env = "BALSA_SERVICE_NODE_PORT_RANGE", default_value_t)]
    pub service_node_port_range: PortRange,
    /// The way to pods.
    #[command(flatten)]
    pub network: NetworkFlags,
    /// The identity towards the store.
    #[command(flatten)]
    pub store_tls: balsa_process::tls::StoreFiles,
    /// Where it reports what it does.
    #[command(flatten)]
    pub steps: balsa_process::steps::Flags,
    /// Memory against speed.
    #[command(flatten)]
    pub memory: balsa_process::memory::Flags,
    /// Our identity. Without it: plaintext, loopback only, everybody is administrator.
    #[command(flatten)]
    pub tls: Option<TlsFiles>,
    /// The REST port's own certificate and client CA; no flag.
    #[arg(skip)]
    pub rest_tls: Option<TlsFiles>,
    /// Faults for all clients of the REST port; no flag.
    #[arg(skip)]
    pub standing_faults: StandingFaults,
}

impl Config {
    pub(crate) fn pod_security(&self) -> anyhow::Result<pod_security::config::Configuration> {
        pod_security::config::Configuration::read(self.admission_control_config_file.as_deref())
    }

    /// Refuses what would be unsafe.
    pub fn check(&self, has_identity: bool) -> anyhow::Result<()> {
        if let Some(both) = self.enable_admission_plugins.iter().find(|one| self.disable_admission_plugins.contains(one)) {
            anyhow::bail!("{both:?} is in both --enable-admission-plugins and --disable-admission-plugins");
        }
        let exposed = !self.listen.ip().is_loopback() || !self.listen_grpc.ip().is_loopback();
        anyhow::ensure!(
            has_identity || !exposed,
            "without --tls-ca, --tls-cert and --tls-key authentication is disabled, so --listen and --listen-grpc must be loopback addresses"
        );
        anyhow::ensure!(
            !has_identity || !self.service_account_key.is_empty(),
            "--service-account-key is missing: several apiservers must sign tokens with one key"
        );
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser as _;

    #[test]
    fn flags_do_not_take_each_others_places() {
        use clap::CommandFactory as _;
        Config::command().debug_assert();
        let flags = "x --store-endpoints=https://a:1 --tls-ca=/a --tls-cert=/b --tls-key=/c --service-account-key=/d";
        let config = Config::try_parse_from(flags.split(' ')).unwrap();
        assert!(config.enable_admission_plugins.is_empty());
        let with = Config::try_parse_from(flags.split(' ').chain(["--enable-admission-plugins=PodNodeSelector"])).unwrap();
        assert_eq!(with.enable_admission_plugins, [PlugIn::PodNodeSelector]);
        assert!(config.tls.is_some() && config.requestheader.ca.is_none());
    }

    #[test]
    fn plaintext_stays_on_loopback() {
        let parse = |listen: &str| {
            Config::try_parse_from(["x", "--store-endpoints", "http://a:1,http://b:2", "--listen", listen]).unwrap()
        };
        let config = parse("127.0.0.1:1");
        assert_eq!(config.store_endpoints.len(), 2);
        assert!(config.check(false).is_ok());
        assert!(parse("0.0.0.0:1").check(false).is_err());
        assert!(parse("0.0.0.0:1").check(true).is_err(), "no key for tokens");
    }
}
