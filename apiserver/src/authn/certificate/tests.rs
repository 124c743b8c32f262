//! Kinds of certificates and what they prove. `tests/peers/certificate_differential.py` compares more with kube-apiserver.

use rcgen::{
    BasicConstraints, CertificateParams, CidrSubnet, CustomExtension, DistinguishedName, DnType, ExtendedKeyUsagePurpose,
    GeneralSubtree, IsCa, Issuer, KeyPair, KeyUsagePurpose, NameConstraints, SanType, date_time_ymd,
};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{PrivateKeyDer, ServerName};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, version};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::handshake::ProofOfKey;
use super::*;

fn year(year: i32) -> i64 {
    date_time_ymd(year, 1, 1).unix_timestamp()
}

struct Made {
    /// Up to the root.
    chain: Vec<CertificateDer<'static>>,
    pem: String,
    key: PrivateKeyDer<'static>,
    issuer: Issuer<'static, KeyPair>,
}

/// The words are the common name, and say how the certificate differs from a plain one.
fn make(words: &str, issuer: Option<&Made>) -> Made {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, words);
    let subtrees = || {
        let range = GeneralSubtree::IpAddress(CidrSubnet::from_v4_prefix([10, 0, 0, 0], 8));
        vec![GeneralSubtree::DnsName("a.test".into()), GeneralSubtree::Rfc822Name("a.test".into()), range]
    };
    let constraints = |permitted_subtrees, excluded_subtrees| Some(NameConstraints { permitted_subtrees, excluded_subtrees });
    for word in words.split(' ') {
        match word {
            "ca" => params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained),
            "last-ca" => params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0)),
            "no-ca" => params.is_ca = IsCa::ExplicitNoCa,
            "until-2020" => params.not_after = date_time_ymd(2020, 1, 1),
            "until-2040" => params.not_after = date_time_ymd(2040, 1, 1),
            "from-2035" => params.not_before = date_time_ymd(2035, 1, 1),
            "client" => params.extended_key_usages.push(ExtendedKeyUsagePurpose::ClientAuth),
            "server" => params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth),
            "any" => params.extended_key_usages.push(ExtendedKeyUsagePurpose::Any),
            "crl-only" => params.key_usages.push(KeyUsagePurpose::CrlSign),
            "nameless" => params.distinguished_name = DistinguishedName::new(),
            "uid" => params.distinguished_name.push(DnType::CustomDnType(vec![1, 3, 6, 1, 4, 1, 57683, 2]), "u7"),
            "permits" => params.name_constraints = constraints(subtrees(), Vec::new()),
            "excludes" => params.name_constraints = constraints(Vec::new(), subtrees()),
            "unknown" | "critical" => {
                params.custom_extensions.push(CustomExtension::from_oid_content(&[1, 2, 3, 4], vec![5, 0]));
                params.custom_extensions[0].set_criticality(word == "critical");
            }
            _ if word.contains('@') => params.subject_alt_names.push(SanType::Rfc822Name(word.try_into().unwrap())),
            _ if word.contains('.') => {
                params.subject_alt_names = CertificateParams::new([word.into()]).unwrap().subject_alt_names
            }
            _ => {}
        }
    }
    let key = KeyPair::generate().unwrap();
    let made = issuer.map_or_else(|| params.self_signed(&key), |issuer| params.signed_by(&key, &issuer.issuer)).unwrap();
    let chain = [vec![made.der().clone()], issuer.map(|issuer| issuer.chain.clone()).unwrap_or_default()].concat();
    Made { chain, pem: made.pem(), key: key.serialize_der().try_into().unwrap(), issuer: Issuer::new(params, key) }
}

fn presented(root_pem: &str, chain: &[CertificateDer<'static>]) -> Presented {
    Presented::new(chain.to_vec(), Arc::new(Roots::from_pem(root_pem.as_bytes()).unwrap()))
}

fn caller(presented: &Presented, in_year: i32) -> Option<Caller> {
    match presented.peer(None, year(in_year)) {
        Peer::Certified(caller) => Some(caller),
        Peer::Rejected => None,
        other => panic!("{other:?}"),
    }
}

/// For a path from the root down, such as `ca > second ca > leaf`.
fn logs_in(path: &str) -> bool {
    let mut made = Vec::new();
    for words in path.split(" > ") {
        made.push(make(words, made.last()));
    }
    caller(&presented(&made[0].pem, &made.last().unwrap().chain), 2030).is_some()
}

#[test]
fn chains_are_judged_as_by_go() {
    let good = "ca > jo; ca > jo ca; ca > client; ca > any; ca > server client; ca > crl-only no-ca; ca > unknown; jo; \
                last-ca > jo ca; ca > last-ca > jo; ca > b ca > c ca client > jo; ca permits > jo; ca permits > x.A.test; \
                ca permits > 10.1.2.3; ca permits > jo@a.test; ca excludes > xa.test; ca excludes > 11.0.0.1";
    for path in good.split("; ") {
        assert!(logs_in(path), "{path}");
    }
    let bad = "ca > until-2020; ca > from-2035; ca until-2020 > jo; ca > ca until-2020 > jo; until-2020; ca > server; \
               ca server > client; ca > ca server > jo; ca > critical; ca > ca critical > jo; no-ca > jo; ca > ann > jo; \
               ca > no-ca > jo; ca > ca crl-only > jo; last-ca > ca > jo; ca > last-ca > b ca > jo; ca permits > xa.test; \
               ca permits > 11.0.0.1; ca permits > jo@b.test; ca excludes > ca > x.a.test; ca > ca excludes > 10.0.0.1";
    for path in bad.split("; ") {
        assert!(!logs_in(path), "{path}");
    }
}

#[test]
fn a_path_to_the_root_must_be_complete_and_genuine() {
    let (root, twin) = (make("ca", None), make("ca", None));
    let (between, forged) = (make("second ca", Some(&root)), make("second ca", Some(&twin)));
    let (leaf, foreign) = (make("jo", Some(&between)), make("jo", Some(&forged)));
    let accepts = |chain: &[&Made]| {
        caller(&presented(&root.pem, &Vec::from_iter(chain.iter().map(|made| made.chain[0].clone()))), 2030).is_some()
    };
    assert!(accepts(&[&leaf, &twin, &forged, &between]), "order and surplus do not matter");
    assert!(!accepts(&[&leaf]) && !accepts(&[&twin, &root]) && !accepts(&[&make("jo", None), &leaf, &between]));
    assert!(!accepts(&[&foreign, &forged, &twin]) && !accepts(&[&foreign, &between, &root]));
    // These form 30! paths.
    let maze = Vec::from_iter((0..30).map(|_| make("second ca", None)));
    assert!(!accepts(&Vec::from_iter([&foreign].into_iter().chain(&maze))));
    assert!(caller(&presented(&root.pem, &[b"nonsense".to_vec().into()]), 2030).is_none());
}

/// Made by OpenSSL 3.0: a P-521 CA; what `openssl x509 -req` makes of `/CN=first/CN=jo/O=a/O=b`; the same with SHA-1; and a
/// certificate that jo has signed.
#[test]
fn version_1_is_good_for_a_user_but_not_for_an_intermediate() {
    let pem = include_str!("openssl.pem");
    let all = Vec::from_iter(CertificateDer::pem_slice_iter(pem.as_bytes()).map(Result::unwrap));
    let [root, jo, sha1, below_jo]: [CertificateDer<'static>; 4] = all.try_into().unwrap();
    let root_pem = pem.split_inclusive("-----END CERTIFICATE-----\n").next().unwrap();
    let found = caller(&presented(root_pem, &[jo.clone(), root]), 2030).unwrap();
    assert_eq!((found.user.as_str(), found.groups.join(" ").as_str()), ("jo", "a b system:authenticated"));
    assert!(caller(&presented(root_pem, &[sha1]), 2030).is_none());
    assert!(caller(&presented(root_pem, &[below_jo, jo]), 2030).is_none());
}

#[test]
fn the_subject_names_the_user_or_counts_as_no_certificate() {
    let root = make("ca", None);
    let found = caller(&presented(&root.pem, &make("uid", Some(&root)).chain), 2030).unwrap();
    assert_eq!(found.uid, "u7");
    assert!(found.extra["authentication.kubernetes.io/credential-id"][0].starts_with("X509SHA256="));
    assert!(matches!(presented(&root.pem, &make("nameless", Some(&root)).chain).peer(None, year(2030)), Peer::Unknown));
}

#[test]
fn validity_counts_on_an_open_connection_without_a_verification_for_each_request() {
    let root = make("ca until-2040", None);
    let mut connection = presented(&root.pem, &make("from-2035", Some(&root)).chain[..1]);
    assert_eq!([2030, 2035, 2040, 2041, 2036].map(|now| caller(&connection, now).is_some()), [false, true, true, false, true]);
    connection.chain = make("foreign", None).chain;
    assert!(caller(&connection, 2039).is_some(), "the verdict is kept");
}

#[tokio::test]
async fn the_handshake_takes_any_certificate_but_only_with_its_key() {
    let folder = tempfile::tempdir().unwrap();
    let authority = balsa_process::pki::Authority::open_or_create(folder.path()).unwrap();
    let files = authority.issue_files(folder.path(), "server", &Actor { user: "s".into(), groups: Vec::new() }, &[]).unwrap();
    let acceptor =
        TlsAcceptor::from(files.load().unwrap().rustls_server_with(Arc::new(ProofOfKey::new([].iter())), &[]).unwrap());
    let (own, other) = (make("ca until-2020", None), make("other", None));
    for version in [&version::TLS12, &version::TLS13] {
        for (holder, is_accepted) in [(&own, true), (&other, false)] {
            let provider = balsa_process::tls::provider();
            let key = provider.key_provider.load_private_key(holder.key.clone_key()).unwrap();
            let config = ClientConfig::builder_with_provider(provider)
                .with_protocol_versions(&[version])
                .unwrap()
                .dangerous()
                .with_custom_certificate_verifier(balsa_process::tls::anybody())
                .with_client_cert_resolver(Arc::new(SingleCertAndKey::from(CertifiedKey::new(own.chain.clone(), key))));
            let (near, far) = tokio::io::duplex(1 << 16);
            let connecting = TlsConnector::from(Arc::new(config)).connect(ServerName::try_from("localhost").unwrap(), near);
            let (_client, accepted) = tokio::join!(connecting, acceptor.accept(far));
            assert_eq!(accepted.is_ok(), is_accepted, "{version:?}");
        }
    }
}
