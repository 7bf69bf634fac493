package io.mirrorctl.cli.setup;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Splitter;
import com.google.common.collect.Streams;
import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.cli.command.Mirrorctl;
import io.mirrorctl.cli.command.NodeRig;
import io.mirrorctl.cli.host.FakeSystemd;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.dlm.zookeeper.ZooKeeperStore;
import io.mirrorctl.net.MovedHosts;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.WantedArray;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.daemon.process.NodeDaemon;
import io.mirrorctl.node.host.CertificateAuthority;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.net.InetAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.nio.file.attribute.PosixFilePermissions;
import java.security.KeyFactory;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;
import java.security.interfaces.ECPrivateKey;
import java.security.spec.ECPrivateKeySpec;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.Base64;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import picocli.CommandLine;

/** Runs {@code setup} on simulated hosts. {@code packaging/try-cluster} runs it on real ones. */
@Tag("slow")
class SetupCommandTest {
  private static final String NODE = "/etc/mirrorctl/node.yaml";
  private static final String ZOO = "/etc/mirrorctl/zoo.cfg";
  private static final String DISK = "/etc/mirrorctl/disk-sdb.env";
  private static final String IDENTITY = "/etc/mirrorctl/host.pem";
  private static final String CLUSTER = "/etc/mirrorctl/lab.cluster";

  @TempDir Path directory;
  private final Set<String> listening = new HashSet<>();

  /** The host hN, whose address is 192.0.2.N. */
  private final class Machine implements HostNetwork {
    final int number;
    final FakeSystemd system;
    final Set<String> moreAddresses = new HashSet<>();
    final Set<String> addresses = new HashSet<>();

    Machine(int number) throws IOException {
      this.number = number;
      addresses.add("192.0.2." + number);
      system = new FakeSystemd(directory.resolve("h" + number));
    }

    @Override
    public List<InetAddress> lookUp(String name) {
      if (name.equals("h" + number) || name.equals("localhost")) {
        return List.of(InetAddress.ofLiteral("127.0.1.1")); // As in Debian's /etc/hosts
      }
      return name.matches("h\\d")
          ? List.of(InetAddress.ofLiteral(name.replace("h", "192.0.2.")))
          : List.of();
    }

    @Override
    public List<InetAddress> addressesTowards(InetAddress other) {
      return Streams.concat(
              Stream.of("fe80::1", "2001:db8::1"), addresses.stream(), moreAddresses.stream())
          .map(InetAddress::ofLiteral)
          .toList();
    }

    @Override
    public CompletableFuture<ZooKeeperStore> connect(ZooKeeperOptions options, Loop loop) {
      return CompletableFuture.failedFuture(new IOException("no ZooKeeper runs"));
    }

    @Override
    public boolean isLocal(String address) {
      return addresses.contains(address);
    }

    @Override
    public boolean isPortFree(String address, int port) {
      return !acceptsConnections(address, port);
    }

    @Override
    public boolean acceptsConnections(String address, int port) {
      return listening.contains(address + ":" + port);
    }

    String setup(int status, String arguments) {
      system.commands.clear();
      var output = new StringWriter();
      var writer = new PrintWriter(output);
      CommandLine line =
          Mirrorctl.commandLineFor("detach").addSubcommand(new SetupCommand(system.host, this));
      int code =
          line.setOut(writer).setErr(writer).execute(("setup " + arguments).strip().split(" ", -1));
      assertThat(code).as(output.toString()).isEqualTo(status);
      return output.toString();
    }

    /** Runs a command that must have no effect. */
    String setupWithoutChanges(int status, String arguments) throws IOException {
      Map<Path, String> before = system.files();
      String output = setup(status, arguments);
      assertThat(system.files()).isEqualTo(before);
      assertThat(system.commands).isEmpty();
      return output;
    }

    Path path(String file) {
      return system.host.path(file);
    }
  }

  private Path disk(String name) throws IOException {
    return Files.write(directory.resolve(name), new byte[1 << 20]);
  }

  private Machine firstHost(String options) throws IOException {
    var h1 = new Machine(1);
    h1.setup(0, "--cluster lab --hosts h1,h2,h3 " + options);
    return h1;
  }

  @Test
  void aSingleHostIsSetUpOnceAndRemovedCompletely() throws IOException {
    var host = new Machine(1);
    assertThat(host.setupWithoutChanges(0, "--dry-run"))
        .contains("write   " + NODE, "enable  mirrorctl@node.service");
    assertThat(host.setup(0, "--json"))
        .containsPattern("\"changed\" ?: ?true")
        .contains("write " + NODE);
    assertThat(Cli.run("config", "--check", host.path(NODE)).code()).isZero();
    assertThat(host.setupWithoutChanges(0, "--json")).containsPattern("\"changed\" ?: ?false");
    host.setupWithoutChanges(0, "--remove --dry-run");

    host.system.host.write("/run/mirrorctl/attach/vol/state", "");
    assertThat(host.setupWithoutChanges(4, "--remove")).contains("detach vol --forget");
    Files.delete(host.path("/run/mirrorctl/attach/vol/state"));
    host.setup(0, "--remove");
    assertThat(host.system.files()).isEmpty();
    assertThat(host.system.enabled).isEmpty();
  }

  @Test
  void hostsJoinWithACopyOfTheClusterFile() throws IOException {
    Path disk = disk("sdb");
    Machine h1 = firstHost("--disk " + disk);
    assertThat(h1.system.commands)
        .containsSubsequence(
            "restart mirrorctl-zookeeper.service",
            "restart mirrorctl-disk@sdb.service",
            "restart --no-block mirrorctl@node.service");
    h1.setupWithoutChanges(0, "--cluster lab --hosts h1,h2,h3 --tls --disk " + disk);
    for (Path file : h1.system.files().keySet()) {
      assertThat(PosixFilePermissions.toString(Files.getPosixFilePermissions(file)))
          .isEqualTo("rw-------");
    }
    Path relocated =
        Files.writeString(
            directory.resolve("node.yaml"),
            Files.readString(h1.path(NODE)).replace("/etc", h1.path("/etc").toString()));
    assertThat(Cli.run("config", "--check", relocated).err()).isEmpty();

    String text = Files.readString(h1.path(CLUSTER));
    var h3 = new Machine(3);
    Path copy = directory.resolve("copy");
    for (String damaged :
        List.of(
            "",
            "{}",
            "{\"version\":1}",
            text.substring(0, text.length() / 2),
            text.replace("\"version\":1", "\"version\":2"),
            text.replace("\"h2\"", "\"h2\\nfence: x\""),
            text.replace("\"lab\"", "\"../x\""))) {
      assertThat(h3.setupWithoutChanges(2, "--join " + Files.writeString(copy, damaged)))
          .contains("as a cluster file");
    }
    Files.writeString(copy, "\uFEFF" + text.replace("\n", "\r\n"));
    assertThat(new Machine(4).setupWithoutChanges(2, "--join " + copy))
        .contains("none of the addresses");
    h3.setup(0, "--witness --join " + copy);
    assertThat(h3.system.enabled).containsExactly("mirrorctl-zookeeper.service");
    assertThat(h3.system.files()).containsValue("3\n");
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          --cluster lab                                  | requires --hosts
          --hosts h1,h2,h3                               | not in a cluster
          --disk x                                       | only a cluster exports
          --remove --disk x                              | use --remove-disk
          --cluster lab --hosts h1,h2                    | --witness
          --cluster lab --hosts h1,h2,h2                 | listed twice
          --cluster lab --hosts h1,h2,typo               | typo=ADDRESS
          --cluster lab --hosts localhost,h2,h3          | localhost=ADDRESS
          --cluster lab --hosts h1,h2,h3=127.0.1.1       | cannot connect
          --cluster lab --hosts h1,h2,$(x)               | not a host name
          --cluster ../x --hosts h1,h2,h3                | cluster name
          """)
  void invalidOptionsChangeNothing(String arguments, String message) throws IOException {
    assertThat(new Machine(1).setupWithoutChanges(2, arguments)).contains(message);
  }

  @ParameterizedTest
  @ValueSource(strings = {"", " --zookeeper z:2181", " --tls --zookeeper z:2181"})
  void everyNewClusterRequiresClientCertificates(String options) throws IOException {
    Machine h1 = firstHost("--disk " + disk("sdb") + options);

    assertThat(h1.path(NODE)).content().contains("tls-client-certs: true", "nbds://192.0.2.1:");
    assertThat(h1.path(DISK)).content().contains("--tls-client-certs");
    h1.setupWithoutChanges(0, "--tls");
  }

  @Test
  void aHostWithSeveralAddressesMustNameItsOwn() throws IOException {
    var h1 = new Machine(1);
    h1.moreAddresses.add("192.0.2.101");

    assertThat(h1.setupWithoutChanges(2, "--cluster lab --hosts h1,h2,h3")).contains("h1=ADDRESS");
    h1.setup(0, "--cluster lab --hosts h1=192.0.2.1,h2,h3");
  }

  /** Removes the public part of a host's key, which earlier releases did not write. */
  private static void makeKeyBare(Machine host) throws Exception {
    Path identity = host.path(IDENTITY);
    String complete = Files.readString(identity);
    String keyText = Splitter.on("-----").splitToList(complete).get(2);
    var keys = KeyFactory.getInstance("EC");
    var key =
        (ECPrivateKey)
            keys.generatePrivate(new PKCS8EncodedKeySpec(Base64.getMimeDecoder().decode(keyText)));
    byte[] bare =
        keys.generatePrivate(new ECPrivateKeySpec(key.getS(), key.getParams())).getEncoded();
    String bareText = "\n" + Base64.getEncoder().encodeToString(bare) + "\n";
    assertThat(bareText.length()).isLessThan(keyText.length());
    Files.writeString(identity, complete.replace(keyText, bareText));
    Path state = host.path(HostSystem.SETUP_STATE);
    Files.writeString(
        state,
        Files.readString(state)
            .replace(keyText.replace("\n", "\\n"), bareText.replace("\n", "\\n")));
  }

  @Test
  void aKeyWithoutItsPublicPartIsRepairedWithoutARestart() throws Exception {
    Machine h1 = firstHost("");
    String complete = Files.readString(h1.path(IDENTITY));
    makeKeyBare(h1);

    h1.setup(0, "");

    assertThat(h1.path(IDENTITY)).hasContent(complete);
    assertThat(h1.system.commands).isEmpty();
  }

  @Test
  void aKeyThatTheOperatorHasEditedIsKeptAndNeverPrinted() throws Exception {
    Machine h1 = firstHost("");
    makeKeyBare(h1);
    String edited = Files.readString(h1.path(IDENTITY)) + "# Checked by the operator\n";
    Files.writeString(h1.path(IDENTITY), edited);

    assertThat(h1.setup(0, "")).doesNotContain(edited.lines().toList().get(1));

    assertThat(h1.path(IDENTITY)).hasContent(edited);

    h1.addresses.add("192.0.2.11");
    assertThat(h1.setupWithoutChanges(4, "--hosts h1=192.0.2.11,h2,h3"))
        .contains(IDENTITY)
        .doesNotContain(edited.lines().toList().get(1));
  }

  @Test
  void conflictsAreFoundBeforeTheFirstChange() throws IOException {
    var h1 = new Machine(1);
    String create = "--cluster lab --hosts h1,h2,h3";
    Path used = disk("used");
    NodeRig.overwrite(used, 9000, "somebody's data");
    assertThat(h1.setupWithoutChanges(4, create + " --disk " + used)).contains("holds data");
    h1.system.host.write(NODE, "name: mine\n");
    assertThat(h1.setupWithoutChanges(4, create)).contains("was not written by setup");
    listening.add("192.0.2.1:3888");
    assertThat(h1.setupWithoutChanges(1, create)).contains("listens on 192.0.2.1:3888");
    listening.add("192.0.2.2:2281");
    assertThat(h1.setupWithoutChanges(2, create)).contains("h2 is already set up");
  }

  @Test
  void aFailedWriteIsRolledBack() throws IOException {
    var h1 = new Machine(1);
    Files.createDirectories(h1.path(NODE + ".new/obstacle"));
    h1.setupWithoutChanges(1, "--cluster lab --hosts h1,h2,h3");
  }

  @Test
  void theOperatorsSettingsSurviveEveryRun() throws IOException {
    Machine h1 = firstHost("--disk " + disk("sdb"));
    Path cluster = Files.copy(h1.path(CLUSTER), directory.resolve("copy"));
    String edited =
        "http: ':9809' # é\r\n"
            + Files.readString(h1.path(NODE))
                .replace("allow: [", "allow: [198.51.100.0/24, ")
                .replace("\n", "\r\n")
            + "iscsi:\r\n- 192.0.2.1";
    Path linked = Files.writeString(directory.resolve("linked.yaml"), edited);
    Files.setPosixFilePermissions(linked, PosixFilePermissions.fromString("rw-r-----"));
    Files.delete(h1.path(NODE));
    Files.createSymbolicLink(h1.path(NODE), linked);
    String zoo = Files.readString(h1.path(ZOO)) + "# é\ntickTime=700";
    Files.writeString(h1.path(ZOO), zoo);
    String env = Files.readString(h1.path(DISK)).replace("--name", "--http :9810 --name");
    Files.writeString(h1.path(DISK), env);

    assertThat(h1.setup(0, "")).contains("keep    " + NODE, "700");
    assertThat(h1.system.commands).isEmpty();
    h1.setup(0, "--hosts h1,h3,h4 --dry-run");
    assertThat(linked).content(UTF_8).isEqualTo(edited);

    assertThat(h1.setup(0, "--hosts h1,h3,h4")).contains("merge   " + NODE);
    assertThat(h1.system.commands).contains("restart --no-block mirrorctl@node.service");
    String moved = edited.replace("192.0.2.2", "192.0.2.4");
    assertThat(linked).content(UTF_8).isEqualTo(moved);
    assertThat(PosixFilePermissions.toString(Files.getPosixFilePermissions(linked)))
        .isEqualTo("rw-r-----");
    assertThat(h1.path(ZOO))
        .content(UTF_8)
        .isEqualTo(zoo.replace("192.0.2.2", "192.0.2.4") + "\nrefusedHosts=h2\n");
    assertThat(h1.path(DISK)).content().isEqualTo(env.replace("192.0.2.2", "192.0.2.4"));

    h1.system.active.clear();
    h1.setup(0, "--remove");
    assertThat(linked).content(UTF_8).isEqualTo(moved);
    h1.setup(0, "--join " + cluster + " --disk " + directory.resolve("sdb"));
    assertThat(linked).content(UTF_8).isEqualTo(edited);
    assertThat(h1.path(DISK)).content().isEqualTo(env);
    assertThat(h1.path(OperatorEdits.originalOf(NODE))).doesNotExist();
  }

  @Test
  void aFileThatIsNotUtf8IsNamedAndLeftAlone() throws IOException {
    Machine h1 = firstHost("");
    String zoo = Files.readString(h1.path(ZOO));

    Files.writeString(h1.path(ZOO), "\uFEFF" + zoo);
    assertThat(h1.setup(0, "")).contains("keep    " + ZOO).doesNotContain("needs a correction");

    Files.writeString(h1.path(ZOO), "# é\n" + zoo, ISO_8859_1);
    assertThat(h1.setup(4, "--hosts h1,h3,h4")).contains(ZOO, "it is not UTF-8 text");
    assertThat(h1.path(ZOO)).content(ISO_8859_1).isEqualTo("# é\n" + zoo);
  }

  @Test
  void anEditedFileIsNeverOverwritten() throws IOException {
    Machine h1 = firstHost("");
    String generated = Files.readString(h1.path(NODE));
    String edited = generated.replace("192.0.2.3:2281", "zk:2281");
    Files.writeString(h1.path(NODE), edited);
    assertThat(h1.setupWithoutChanges(0, "")).contains("keep    " + NODE);
    assertThat(h1.setupWithoutChanges(4, "--hosts h1,h3,h4"))
        .contains("was edited", "zk:2281", "192.0.2.4:2281");
    Files.writeString(h1.path(NODE), edited + "http: [");
    h1.setupWithoutChanges(0, "");
    h1.setupWithoutChanges(4, "--hosts h1,h2,h3,h4");

    // Earlier releases have asked the operator to make the change.
    edited = edited.replace("allow: [", "allow: [192.0.2.4, ");
    Files.writeString(h1.path(NODE), edited);
    h1.setup(0, "--hosts h1,h2,h3,h4");
    assertThat(h1.system.commands).containsExactly("restart --no-block mirrorctl@node.service");
    h1.setup(0, "--remove");
    assertThat(h1.system.files())
        .containsOnlyKeys(h1.path(NODE), h1.path(OperatorEdits.originalOf(NODE)))
        .containsEntry(h1.path(NODE), edited);
  }

  @Test
  void aHostKeepsItsVoteItsUrlsAndItsSettingsAtANewAddress() throws Exception {
    Machine h1 = firstHost("--tls --hosts h4");
    var h2 = new Machine(2);
    h2.setup(0, "--join " + h1.path(CLUSTER) + " --disk " + disk("sdb"));
    Files.writeString(h2.path(NODE), "http: 192.0.2.2:9809\n", StandardOpenOption.APPEND);
    assertThat(h1.path(CLUSTER)).content().doesNotContain("earlierAddresses");
    String move = "--hosts h4,h1,h2=192.0.2.12,h3";

    listening.add("192.0.2.2:2281");
    assertThat(h1.setupWithoutChanges(4, move)).contains("still running");
    h2.addresses.add("192.0.2.12");
    h2.setup(0, move);
    assertThat(h2.path(NODE))
        .content()
        .contains("nbd: \"192.0.2.12:10809\"", "nbds://192.0.2.2:10810/sdb", "192.0.2.2:9809");
    assertThat(h2.path(DISK)).content().contains("--nbd=192.0.2.12:10810");
    String identity = Files.readString(h2.path(IDENTITY));
    var certificate =
        (X509Certificate)
            CertificateFactory.getInstance("X.509")
                .generateCertificate(
                    new ByteArrayInputStream(
                        identity
                            .substring(identity.indexOf("-----BEGIN CERT"))
                            .getBytes(ISO_8859_1)));
    assertThat(certificate.getSubjectAlternativeNames())
        .map(name -> (Object) name.get(1))
        .containsExactlyInAnyOrder("h2", "192.0.2.2", "192.0.2.12");
    h2.addresses.remove("192.0.2.2");
    h2.setup(0, "");
    assertThat(h2.path(NODE)).content().endsWith("http: \"192.0.2.12:9809\"\n");
    h2.setupWithoutChanges(0, move);

    listening.clear();
    assertThat(h1.setupWithoutChanges(4, move)).contains("192.0.2.12:2281");
    listening.add("192.0.2.12:2281");
    h1.setup(0, move);
    assertThat(h1.path(ZOO)).content().contains("server.2=192.0.2.12:");
    assertThat(h1.path(NODE)).content().contains("\"192.0.2.12\"").doesNotContain("192.0.2.2");
    assertThat(h1.path(MovedHosts.HOST_FILE)).content().endsWith("\n192.0.2.2=192.0.2.12\n");
    assertThat(h1.path(CLUSTER)).hasSameTextualContentAs(h2.path(CLUSTER));
    assertThat(h1.setupWithoutChanges(2, "--hosts h1,h2,h3,h5=192.0.2.2"))
        .contains("first address");

    h2.addresses.clear();
    h2.addresses.add("192.0.2.2");
    assertThat(h2.setupWithoutChanges(2, "")).contains("--hosts h4,h1,h2=192.0.2.2,h3");
    h2.setup(0, "--hosts h4,h1,h2=192.0.2.2,h3");
    assertThat(h2.path(MovedHosts.HOST_FILE)).content().endsWith(".\n192.0.2.12=192.0.2.2\n");
    assertThat(h2.path(MovedHosts.PUBLIC_FILE)).content().endsWith(".\n192.0.2.12=192.0.2.2\n");
    assertThat(Files.getPosixFilePermissions(h2.path(MovedHosts.PUBLIC_FILE)))
        .isEqualTo(PosixFilePermissions.fromString("rw-r--r--"));
  }

  @Test
  void aMoveThatCrashedBeforeItSavedItsStateCanBeRepeated() throws IOException {
    Machine h1 = firstHost("");
    Files.writeString(h1.path(NODE), "http: 192.0.2.1:9809\n", StandardOpenOption.APPEND);
    String state = Files.readString(h1.path(HostSystem.SETUP_STATE));
    h1.addresses.clear();
    h1.addresses.add("192.0.2.11");
    String move = "--hosts h1=192.0.2.11,h2,h3";
    h1.setup(0, move);
    assertThat(Files.getPosixFilePermissions(h1.path(MovedHosts.HOST_FILE)))
        .isEqualTo(PosixFilePermissions.fromString("rw-r--r--"));
    Files.writeString(h1.path(HostSystem.SETUP_STATE), state);
    String issued = Files.readString(h1.path(IDENTITY));

    ClusterHost moved = ClusterDefinition.read(h1.path(CLUSTER)).host("h1").orElseThrow();
    Files.writeString(h1.path(IDENTITY), moved.newIdentity(CertificateAuthority.create()));
    h1.setupWithoutChanges(4, move);

    Files.writeString(h1.path(IDENTITY), issued);
    h1.setup(0, move);
    assertThat(h1.system.commands).anyMatch(line -> line.matches("restart .*@node.service"));
    assertThat(h1.path(IDENTITY))
        .hasContent(SetupState.load(h1.system.host).orElseThrow().settings().identity());
    assertThat(h1.path(NODE)).content().endsWith("http: \"192.0.2.11:9809\"\n");
  }

  @Test
  void aReplacementInheritsTheVoteOfADeadHost() throws IOException {
    Machine h1 = firstHost("");
    Path original = Files.copy(h1.path(CLUSTER), directory.resolve("original"));
    assertThat(h1.setupWithoutChanges(2, "--hosts h1,h4,h5")).contains("only one");
    listening.add("192.0.2.2:2281");
    assertThat(h1.setupWithoutChanges(4, "--hosts h1,h3,h4")).contains("still running");
    listening.clear();

    h1.system.broken.add("mirrorctl-zookeeper.service");
    assertThat(h1.setup(1, "--hosts h1,h3,h4")).contains("run mirrorctl setup to continue");
    h1.system.broken.clear();
    h1.setup(0, "");
    assertThat(h1.system.commands)
        .containsExactly(
            "restart mirrorctl-zookeeper.service", "restart --no-block mirrorctl@node.service");
    assertThat(h1.path(ZOO)).content().contains("server.2=192.0.2.4:", "server.3=192.0.2.3:");
    assertThat(h1.path(NODE)).content().doesNotContain("192.0.2.2");
    h1.setupWithoutChanges(0, "--join " + original);
  }

  @Test
  void aRetiredHostThatRejoinsDoesNotTrustItsZooKeeperData() throws IOException {
    Machine h1 = firstHost("");
    Path cluster = Files.copy(h1.path(CLUSTER), directory.resolve("copy"));
    Path id =
        h1.system.files().keySet().stream()
            .filter(file -> file.endsWith("myid"))
            .findAny()
            .orElseThrow();
    Path data = Files.createDirectories(id.resolveSibling("version-2"));
    Files.writeString(data.resolve("currentEpoch"), "0");
    h1.setup(0, "--remove");
    h1.setup(0, "--join " + cluster);
    assertThat(data.resolve("outdated")).as("a server that never had data").doesNotExist();

    Files.writeString(data.resolve("currentEpoch"), "3");
    h1.setup(0, "--hosts h1,h2,h3,h4");
    assertThat(data.resolve("outdated")).as("a server that has stayed").doesNotExist();

    h1.setup(0, "--remove");
    h1.setupWithoutChanges(0, "--dry-run --join " + cluster);
    h1.setup(0, "--join " + cluster);
    assertThat(data.resolve("outdated")).exists();
    assertThat(data.resolve("currentEpoch")).hasContent("3");
  }

  @Test
  void withoutSystemdTheCommandsArePrinted() throws IOException {
    var h1 = new Machine(1);
    Files.delete(h1.path("/run/systemd/system"));
    assertThat(
            h1.setup(
                0, "--cluster lab --hosts h1,h2 --zookeeper 192.0.2.9:2181 --disk " + disk("a$b")))
        .containsSubsequence(
            "run     mirrorctl serve-disk '",
            "--name=a_b",
            "run     mirrorctl node --config " + NODE);
    assertThat(h1.system.commands).isEmpty();
    assertThat(h1.path(ZOO)).doesNotExist();
    assertThat(h1.path(NODE)).content().contains("192.0.2.9:2181", "zookeeper-user");
  }

  @Test
  void aNewerOrEditedClusterFileIsNotOverwritten() throws IOException {
    Machine h1 = firstHost("");
    String original = Files.readString(h1.path(CLUSTER));
    Files.writeString(h1.path(CLUSTER), original.replace("192.0.2.3", "192.0.2.9"));
    assertThat(h1.setupWithoutChanges(4, "")).contains("was edited");

    var h2 = new Machine(2);
    h2.setup(
        0, "--hosts h1,h2,h3,h4 --join " + Files.writeString(directory.resolve("copy"), original));
    Files.writeString(h1.path(CLUSTER), Files.readString(h2.path(CLUSTER)));
    assertThat(h1.setupWithoutChanges(4, "")).contains("--join " + CLUSTER);
    h1.setup(0, "--join " + h1.path(CLUSTER));
    assertThat(h1.path(NODE)).content().contains("192.0.2.4");
  }

  @Test
  void aDiskThatOtherNodesMayUseIsKeptWhileTheLocalNodeIsStopped() throws IOException {
    Machine h1 = firstHost("--disk " + disk("sdb"));
    h1.system.active.remove("mirrorctl@node.service");
    listening.addAll(List.of("192.0.2.1:10810", "192.0.2.2:10809"));
    assertThat(h1.setupWithoutChanges(4, "--remove")).contains("h2 may be using the disk h1:sdb");
    assertThat(h1.setupWithoutChanges(4, "--remove-disk sdb"))
        .contains("systemctl stop mirrorctl-disk@sdb");

    listening.remove("192.0.2.1:10810");
    h1.setup(0, "--remove");
    assertThat(h1.system.files()).isEmpty();
  }

  @Test
  void aDiskThatOtherNodesMayUseIsKeptWhileAnArrayIsNotRunningLocally() throws Exception {
    Machine h1 = firstHost("--disk " + disk("sdb"));
    listening.addAll(List.of("192.0.2.1:10810", "192.0.2.2:10809"));
    var waiting =
        new WantedArray(
            "vol",
            List.of(directory.resolve("missing").toString()),
            Optional.empty(),
            false,
            false,
            false);
    NodeConfig config =
        NodeConfig.of("h1")
            .withSocket(Files.createDirectories(h1.path("/run/mirrorctl")).resolve("node.sock"))
            .withScan(new ScanConfig(List.of(), List.of(waiting)));
    try (var _ = NodeDaemon.start(config, Env.system())) {
      assertThat(h1.setupWithoutChanges(4, "--remove-disk sdb"))
          .contains("h2 may be using the disk h1:sdb", "vol is not running on this host");
      assertThat(h1.setupWithoutChanges(4, "--remove"))
          .contains("systemctl stop mirrorctl-disk@sdb");

      var node = new NodeClient(h1.path("/run/mirrorctl/node.sock"));
      var _ = node.call(new NodeRequest.Stop("vol"));
      assertThat(node.status()).isEmpty();
      assertThat(h1.setupWithoutChanges(4, "--remove-disk sdb"))
          .contains("vol is not running on this host");

      listening.remove("192.0.2.1:10810");
      h1.setup(0, "--remove-disk sdb");
    }
  }
}
