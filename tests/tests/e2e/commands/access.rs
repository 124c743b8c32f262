//! Who may do what: auth can-i, whoami, reconcile; tokens; certificate requests approved and denied.

use super::{Shell, has, heading};

#[test]
fn rights_are_asked_for() {
    let shell = Shell::new("ac-auth");
    assert_eq!(shell.ok("auth can-i create pods").trim(), "yes");
    has(&shell.ok("auth can-i --list"), &["Resources", "*.*", "[*]"]);
    let refused = shell.run("auth can-i get pods --as=jane");
    assert_eq!((refused.out.trim(), refused.code), ("no", 1));
    shell.ok("create role reader --verb=get,list --resource=pods,pods/log");
    shell.ok("create rolebinding readers --role=reader --user=jane --group=people");
    assert_eq!(shell.ok("auth can-i get pods --as=jane").trim(), "yes");
    assert_eq!(shell.ok("auth can-i get pods --subresource=log --as=other --as-group=people").trim(), "yes");
    assert_eq!(shell.run("auth can-i delete pods --as=jane -q").code, 1);
    has(&shell.ok("auth can-i --list --as=jane"), &["pods/log", "[get list]", "selfsubjectaccessreviews.authorization.k8s.io"]);
    has(&shell.fails("get secrets --as=jane"), &["secrets is forbidden: User \"jane\" cannot list resource \"secrets\" in API group \"\" in the namespace \"ac-auth\""]);
    assert_eq!(shell.run("get pods --as=jane").err.trim(), "No resources found in ac-auth namespace.");
}

#[test]
fn everybody_learns_who_they_are() {
    let shell = Shell::new("ac-whoami");
    let own = shell.ok("auth whoami");
    heading(&own, "ATTRIBUTE|VALUE");
    has(&own, &["kubernetes-admin", "system:masters system:authenticated"]);
    assert_eq!(shell.ok("auth whoami --as=jane -o jsonpath={.status.userInfo.username}"), "jane");
    let token = shell.ok("create token default --duration=10m");
    assert_eq!(token.trim().split('.').count(), 3, "a JWT has three parts");
    // The token speaks for the ServiceAccount; the certificate must not be shown with it.
    let server = shell.ok("config view --minify -o jsonpath={.clusters[0].cluster.server}");
    let folder = tempfile::tempdir().expect("a folder");
    let config = folder.path().join("config");
    let ca = shell.cluster.state.join("pki/ca.crt");
    std::fs::write(&config, format!("{{apiVersion: v1, kind: Config, current-context: c, contexts: [{{name: c, context: {{cluster: c, user: u}}}}], \
        clusters: [{{name: c, cluster: {{server: '{server}', certificate-authority: '{}'}}}}], users: [{{name: u, user: {{token: {}}}}}]}}", ca.display(), token.trim())).expect("a file");
    let said = balsa_tests::run(shell.command("auth whoami -o jsonpath={.status.userInfo.username}").env("KUBECONFIG", &config));
    assert_eq!(said.out, "system:serviceaccount:ac-whoami:default", "{}", said.err);
}

const ROLE: &str = "{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: rec, namespace: ac-reconcile}, \
    rules: [{apiGroups: [''], resources: [pods], verbs: [VERB]}]}";

#[test]
fn roles_are_reconciled() {
    let shell = Shell::new("ac-reconcile");
    let reconcile = |options: &str, verb: &str| {
        shell.with_input(&format!("auth reconcile{options}"), &ROLE.replace("VERB", verb)).expect_success().printed()
    };
    has(&reconcile("", "get"), &["role.rbac.authorization.k8s.io/rec reconciled", "reconciliation required create", "Verbs:[get]"]);
    has(&reconcile("", "list"), &["reconciliation required update", "missing rules added", "Verbs:[list]"]);
    assert_eq!(shell.ok("get role rec -o jsonpath={.rules[*].verbs}"), r#"["get"] ["list"]"#);
    has(&reconcile(" --remove-extra-permissions", "list"), &["extra rules removed"]);
    assert_eq!(shell.ok("get role rec -o jsonpath={.rules[*].verbs}"), r#"["list"]"#);
}

/// The request of an EC key for CN=jane, O=people; nobody is asked to sign it with that key.
const REQUEST: &str = "-----BEGIN CERTIFICATE REQUEST-----
MIHcMIGCAgEAMCAxDzANBgNVBAoMBnBlb3BsZTENMAsGA1UEAwwEamFuZTBZMBMG
ByqGSM49AgEGCCqGSM49AwEHA0IABJ3xysWn2eHrr668rrJVdl1jRn778xj3VA7x
MWDIAEkB33gQ3DE75ZPG6uRvR53ii683++a1ziXudMz3dKpNBuKgADAKBggqhkjO
PQQDAgNJADBGAiEA2Uv2fSXib7A71aibFnphZFwyOcY3JeEZGfGaJk7nQ1ECIQDD
2bwObjAyZ/eO9/PW8eecKYzgIb7cn65moe/7yoqPLw==
-----END CERTIFICATE REQUEST-----
";

/// Requests have no namespace: nobody else takes them away.
struct Requests<'a>(&'a Shell);

impl Drop for Requests<'_> {
    fn drop(&mut self) {
        self.0.run("delete csr ac-good ac-bad --ignore-not-found");
    }
}

#[test]
fn certificates_are_approved_and_denied() {
    let shell = Shell::new("ac-csr");
    let _requests = Requests(&shell);
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("request.pem");
    std::fs::write(&file, REQUEST).expect("a file");
    // kubectl's own base64: a Secret's value.
    let secret = shell.ok(&format!("create secret generic x --from-file=r={} --dry-run=client -o jsonpath={{.data.r}}", file.display()));
    for name in ["ac-good", "ac-bad"] {
        let manifest = format!("{{apiVersion: certificates.k8s.io/v1, kind: CertificateSigningRequest, metadata: {{name: {name}}}, \
            spec: {{request: {secret}, signerName: example.com/nobody, usages: [client auth]}}}}");
        has(&shell.feed("create", &manifest), &["created"]);
    }
    let table = shell.ok("get csr ac-good ac-bad");
    heading(&table, "NAME|AGE|SIGNERNAME|REQUESTOR|REQUESTEDDURATION|CONDITION");
    assert_eq!(table.matches("Pending").count(), 2, "{table}");
    assert_eq!(shell.ok("certificate approve ac-good").trim(), "certificatesigningrequest.certificates.k8s.io/ac-good approved");
    assert_eq!(shell.ok("certificate deny ac-bad").trim(), "certificatesigningrequest.certificates.k8s.io/ac-bad denied");
    has(&shell.ok("get csr"), &["Approved", "Denied"]);
    has(&shell.fails("certificate deny ac-good"), &["is already Approved"]);
    has(&shell.ok("describe csr ac-good"), &["Requesting User:    kubernetes-admin", "Common Name:    jane", "Status:             Approved"]);
}
