package io.mirrorctl.cli.setup;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.reflect.Reflection;
import io.mirrorctl.cli.command.Mirrorctl;
import io.mirrorctl.cli.host.FakeSystemd;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.cli.host.KubernetesSettings;
import io.mirrorctl.core.env.BuildIdentity;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.PlainClientQuery.Report;
import io.mirrorctl.nbd.client.PlainClientQuery.Support;
import io.mirrorctl.node.daemon.ClusterVersions;
import io.mirrorctl.node.daemon.RunningVersion;
import io.mirrorctl.node.daemon.ServiceKind;
import io.mirrorctl.node.host.CertificateAuthority;
import io.mirrorctl.node.host.ExternalProgramRunner;
import java.io.IOException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Runs {@code setup --kubernetes} on a simulated host. {@code try-kubernetes} uses real ones. */
@Tag("slow")
class KubernetesSetupTest {
  private static final String TOKEN = "eyJhbGciOiJSUzI1NiJ9.eyJzdWIiOiJ4In0.c2ln-_";
  private static final String KUBEADM = "/etc/kubernetes/kubelet.conf";
  private static final String PIPE_LIMIT = "/proc/sys/fs/pipe-user-pages-soft";
  private static final String UNIT = KubernetesSetup.UNIT;

  private static CertificateAuthority authority;
  private static String identity;

  @TempDir Path directory;
  private FakeSystemd system;
  private HostSystem host;
  private Path token;
  private String enable;
  private final List<RunningVersion> running = new ArrayList<>();
  private Support otherHosts = Support.REQUIRED;
  private String acceptedToken = TOKEN;

  @BeforeAll
  static void createKeys() throws IOException {
    authority = CertificateAuthority.create();
    identity = new ClusterHost("h1", "192.0.2.1", 1).newIdentity(authority);
  }

  @BeforeEach
  void createHost() throws IOException {
    system = new FakeSystemd(directory.resolve("h1"));
    host = new HostSystem(system.host.root(), this::run);
    token = Files.writeString(directory.resolve("token"), TOKEN);
    enable = "--kubernetes --token-file " + token;
    Files.createDirectories(host.path("/var/lib/kubelet/plugins_registry"));
    host.write(PIPE_LIMIT, "16384\n");
    host.write(
        KUBEADM, kubeconfig("certificate-authority-data: " + encode(authority.certificate())));
    join(true, false, false);
  }

  private static String encode(String text) {
    return Base64.getEncoder().encodeToString(text.getBytes(UTF_8));
  }

  private static String kubeconfig(String authorityLine) {
    return """
    clusters:
    - {name: other, cluster: {server: "https://192.0.2.8"}}
    - name: own
      cluster:
        server: https://192.0.2.9:6443
        %s
    contexts:
    - {name: other, context: {cluster: other}}
    - {name: kubelet, context: {cluster: own}}
    current-context: kubelet
    """
        .formatted(authorityLine);
  }

  private void join(boolean tls, boolean tlsAddedLater, boolean witness) throws IOException {
    List<ClusterHost> hosts =
        List.of(1, 2, 3).stream().map(n -> new ClusterHost("h" + n, "192.0.2." + n, n)).toList();
    var cluster =
        new ClusterDefinition(
            "lab", 1, tls, hosts, Optional.empty(), authority, tlsAddedLater, Optional.empty());
    new HostConfigInstaller(host, SetupState.load(host), false, _ -> {})
        .install(
            new HostSetupSettings("h1", Optional.of(cluster), identity, witness, List.of()), true);
  }

  private String run(List<String> command) throws IOException {
    if (!command.contains("csi-service")) {
      return system.host.programs().run(command);
    }
    return KubernetesSettings.read(Path.of(command.getLast())).token().equals(acceptedToken)
        ? ""
        : ExternalProgramRunner.run("sh", "-c", "echo noise; echo mirrorctl: rejected; false");
  }

  private String setup(int status, String arguments) {
    HostNetwork network =
        Reflection.newProxy(
            HostNetwork.class,
            (_, method, given) ->
                switch (method.getName()) {
                  case "isLocal" -> given[0].equals("192.0.2.1");
                  case "isPortFree" -> true;
                  case "acceptsConnections" -> false;
                  case "connect" -> CompletableFuture.failedFuture(new IOException("down"));
                  default -> throw new AssertionError(method);
                });
    RunningServices services =
        Reflection.newProxy(
            RunningServices.class,
            (_, method, _) ->
                switch (method.getName()) {
                  case "versions" -> new ClusterVersions("h1", running);
                  case "servers" -> List.of(NbdUri.parse("nbd://192.0.2.2"));
                  case "query" -> new Report(otherHosts, List.of());
                  default -> throw new AssertionError(method);
                });
    system.commands.clear();
    var output = new StringWriter();
    var writer = new PrintWriter(output);
    int code =
        Mirrorctl.commandLineFor("detach")
            .addSubcommand(new SetupCommand(host, network, services))
            .setOut(writer)
            .setErr(writer)
            .execute(("setup " + arguments).strip().split(" ", -1));
    assertThat(code).as(output.toString()).isEqualTo(status);
    assertThat(output.toString()).doesNotContain(TOKEN);
    assertThat(host.path("/run/mirrorctl-setup-kubernetes.json")).doesNotExist();
    return output.toString().replaceAll("\\s+", " ");
  }

  private String unchanged(int status, String arguments) throws IOException {
    Map<Path, String> before = system.files();
    String output = setup(status, arguments);
    assertThat(system.files()).isEqualTo(before);
    assertThat(system.commands).isEmpty();
    return output;
  }

  private KubernetesSettings stored() throws IOException {
    return KubernetesSettings.read(host.path(KubernetesSettings.FILE));
  }

  @Test
  void theDriverIsInstalledOnceAndRemovedCompletely() throws IOException {
    Map<Path, String> before = system.files();
    assertThat(unchanged(0, enable + " --dry-run"))
        .contains("write " + KubernetesSettings.FILE, "enable " + UNIT);

    setup(0, enable);

    assertThat(stored())
        .isEqualTo(
            new KubernetesSettings(
                "lab",
                "h1",
                KUBEADM,
                "https://192.0.2.9:6443",
                authority.certificate(),
                TOKEN,
                "/var/lib/kubelet"));
    assertThat(Files.getPosixFilePermissions(host.path(KubernetesSettings.FILE)))
        .isEqualTo(PosixFilePermissions.fromString("rw-------"));
    assertThat(host.path(PIPE_LIMIT)).hasContent("262144");
    assertThat(system.commands)
        .containsExactly("daemon-reload", "enable " + UNIT, "restart " + UNIT);
    assertThat(unchanged(0, "--kubernetes")).contains("Nothing needed");
    unchanged(0, "");
    unchanged(0, "--remove-kubernetes --dry-run");

    setup(0, "--remove-kubernetes");

    host.write(PIPE_LIMIT, "16384\n"); // The host reboots.
    assertThat(system.files()).isEqualTo(before);
    assertThat(system.enabled).doesNotContain(UNIT);
    assertThat(unchanged(0, "--remove-kubernetes")).contains("Nothing needed");
  }

  @Test
  void removingAllServicesDeletesTheToken() {
    setup(0, enable);
    setup(0, "--remove");

    assertThat(host.path(KubernetesSettings.FILE)).doesNotExist();
    assertThat(system.enabled).isEmpty();
  }

  @Test
  void onlyAnAcceptedTokenReplacesTheOldOneEvenWhileTheNodeIsDown() throws IOException {
    setup(0, enable);
    system.active.remove(HostConfigFileGenerator.NODE_UNIT);
    Files.writeString(token, "next");
    assertThat(unchanged(1, enable)).contains("mirrorctl: rejected").doesNotContain("noise");

    acceptedToken = "next";
    system.broken.add(UNIT);
    assertThat(setup(1, enable)).contains("run mirrorctl setup --kubernetes to continue");
    system.broken.clear();
    setup(0, "--kubernetes");

    assertThat(stored().token()).isEqualTo("next");
    assertThat(system.commands).contains("restart " + UNIT);
  }

  @Test
  void aTokenIsAcceptedAsEditorsSaveIt() throws IOException {
    for (String text : List.of(TOKEN + "\n", TOKEN + "\r\n", "\uFEFF" + TOKEN + " \r\n\r\n")) {
      assertThat(TokenFile.read(Files.writeString(token, text))).isEqualTo(TOKEN);
    }
  }

  @Test
  void aFileWithoutATokenIsRefusedWithTheCause() throws IOException {
    String wrapped =
        Base64.getMimeEncoder(20, new byte[] {'\n'}).encodeToString(TOKEN.getBytes(UTF_8));
    Map<String, String> causes =
        Map.of(
            "\n",
            "is empty",
            encode(TOKEN),
            "base64 -d",
            wrapped,
            "base64 -d",
            "token: " + TOKEN,
            "other text");
    for (Map.Entry<String, String> cause : causes.entrySet()) {
      Files.writeString(token, cause.getKey());
      assertThat(unchanged(2, enable)).contains(cause.getValue());
    }
    Files.delete(token);
    assertThat(unchanged(2, enable)).contains("cannot read the token", token.toString());
    assertThat(unchanged(2, "--kubernetes")).contains("requires --token-file");
  }

  @Test
  void theKubeconfigOfK3sNamesItsAuthorityInAFile() throws IOException {
    String agent = "/var/lib/rancher/k3s/agent/";
    host.write(agent + "kubelet.kubeconfig", kubeconfig("certificate-authority: server-ca.crt"));
    host.write(agent + "server-ca.crt", authority.certificate());
    assertThat(unchanged(2, enable)).contains("choose the kubelet's");

    Files.delete(host.path(KUBEADM));
    setup(0, enable);

    assertThat(stored().certificateAuthority()).isEqualTo(authority.certificate());
  }

  @Test
  void otherPlacesAreRemembered() throws IOException {
    Files.move(host.path(KUBEADM), host.path("/etc/own.conf"));
    assertThat(unchanged(2, enable)).contains("specify --kubeconfig");
    String options = enable + " --kubeconfig /etc/own.conf --kubelet-dir /srv/kubelet";
    assertThat(unchanged(2, options)).contains("no kubelet has used /srv/kubelet");

    Files.createDirectories(host.path("/srv/kubelet/plugins_registry"));
    setup(0, options);

    unchanged(0, "--kubernetes");
    assertThat(stored().socket())
        .hasToString("/srv/kubelet/plugins_registry/csi.mirrorctl.io.sock");
  }

  @Test
  void anUnusableKubeconfigIsRefused() throws IOException {
    Map<String, String> causes =
        Map.of(
            "",
            "names no server",
            "token: [" + TOKEN,
            "not valid YAML",
            kubeconfig("insecure-skip-tls-verify: true"),
            "no certificate authority",
            kubeconfig("certificate-authority-data: " + encode("text")),
            "is damaged");
    for (Map.Entry<String, String> cause : causes.entrySet()) {
      host.write(KUBEADM, cause.getKey());
      assertThat(unchanged(2, enable)).contains(cause.getValue());
    }
  }

  @Test
  void allHostsMustRequireTls() throws IOException {
    join(false, true, false);
    assertThat(unchanged(4, enable)).contains("every pod could read");

    join(true, true, false);
    otherHosts = Support.OPTIONAL;
    assertThat(unchanged(4, enable)).contains("every pod could read", "h2");

    otherHosts = Support.REQUIRED;
    setup(0, enable);
  }

  @Test
  void allNodesAndTheLocalAttachServiceMustSupportKubernetes() throws IOException {
    var released = Optional.of(new BuildIdentity("0.6.0+20261120000000.gaa"));
    running.add(RunningVersion.of("h1", ServiceKind.NODE, Optional.of(new BuildIdentity("0.7.0"))));
    running.add(RunningVersion.of("h3", ServiceKind.ATTACH_SERVICE, released));
    unchanged(0, enable + " --dry-run");

    running.add(RunningVersion.of("h2", ServiceKind.NODE, released));
    running.add(RunningVersion.of("h1", ServiceKind.ATTACH_SERVICE, released));
    assertThat(unchanged(1, enable)).contains(": the node of h2, the attach service of h1;");
  }

  @Test
  void theHostNeedsARunningNodeInACluster() throws IOException {
    system.active.remove(HostConfigFileGenerator.NODE_UNIT);
    assertThat(unchanged(3, enable)).contains("not ready");
    join(true, false, true);
    assertThat(unchanged(2, enable)).contains("witness");
    setup(0, "--remove");
    assertThat(unchanged(2, enable)).contains("--cluster or --join");
  }

  @Test
  void theOptionsCannotBeMixedWithOthers() throws IOException {
    for (String other : List.of("--pool /dev/sdb", "--remove", "--remove-kubernetes")) {
      assertThat(unchanged(2, enable + " " + other)).contains("run setup separately");
    }
    assertThat(unchanged(2, "--token-file " + token)).contains("require --kubernetes");
  }

  @Test
  void theDriverStaysWhileTheKubeletHasVolumes() throws IOException {
    setup(0, enable);
    String plugins = "/var/lib/kubelet/plugins/kubernetes.io/csi/";
    host.write(plugins + "volumeDevices/a/data/vol_data.json", "{\"driverName\":\"other\"}");
    unchanged(0, "--remove-kubernetes --dry-run");

    for (String volume : List.of("csi.mirrorctl.io/0f", "volumeDevices/b/data")) {
      String file = plugins + volume + "/vol_data.json";
      host.write(file, "{\"driverName\":\"csi.mirrorctl.io\"}");
      assertThat(unchanged(4, "--remove-kubernetes")).contains("kubectl drain");
      assertThat(unchanged(4, "--remove")).contains("kubectl drain");
      unchanged(0, "--remove-kubernetes --force --dry-run");
      Files.delete(host.path(file));
    }
  }

  @Test
  void anUnlimitedPipeAllowanceIsKept() throws IOException {
    host.write(PIPE_LIMIT, "0\n");

    assertThat(setup(0, enable)).doesNotContain("sysctl");
    assertThat(host.path(PIPE_LIMIT)).hasContent("0");
  }
}
