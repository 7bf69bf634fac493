package io.mirrorctl.cli.command;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.nio.file.StandardCopyOption.REPLACE_EXISTING;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.ImmutableList;
import com.google.common.io.Closer;
import io.mirrorctl.cli.command.config.NodeConfigFile;
import io.mirrorctl.core.block.HostCommands;
import io.mirrorctl.core.block.LoopDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.WantedArray;
import io.mirrorctl.node.daemon.disks.LastKnownDisks;
import io.mirrorctl.node.daemon.process.NodeDaemon;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests that each array finds its own disks after a reboot has renamed all block devices. */
class RenamedDevicesTest {
  private static final int SECTOR_BYTES = 512;

  @TempDir Path directory;
  private final Map<String, LoopDevice> devices = new LinkedHashMap<>();
  private NodeDaemon node;

  /**
   * The devices of the simulated host. They stay attached between its boots, because other
   * processes would otherwise change their numbers. A device without a disk has no capacity.
   */
  private final List<LoopDevice> ports = new ArrayList<>();

  @AfterEach
  void stop() throws IOException {
    try (Closer closer = Closer.create()) {
      ports.forEach(closer::register);
      shutDown();
    }
  }

  private void shutDown() throws IOException {
    if (node != null) {
      node.close();
      node = null;
    }
    for (String disk : devices.keySet()) {
      Files.copy(contentsOf(disk), directory.resolve(disk), REPLACE_EXISTING);
    }
    devices.clear();
  }

  /** Simulates a boot that numbers the devices in the order of these disks. */
  private void boot(String... disks) throws IOException {
    shutDown();
    for (int port = 0; port < Math.max(disks.length, ports.size()); port++) {
      Files.write(
          backingFile(port),
          port < disks.length ? Files.readAllBytes(directory.resolve(disks[port])) : new byte[0]);
      if (port == ports.size()) {
        ports.add(LoopDevice.over(backingFile(port), SECTOR_BYTES));
      } else {
        HostCommands.run("losetup", "--set-capacity", ports.get(port).path().toString());
      }
      if (port < disks.length) {
        devices.put(disks[port], ports.get(port));
      }
    }
  }

  private Path backingFile(int port) {
    return directory.resolve("port" + port);
  }

  private Path contentsOf(String connectedDisk) {
    return backingFile(ports.indexOf(devices.get(connectedDisk)));
  }

  private String at(String disk) {
    return devices.get(disk).path().toString();
  }

  private List<String> paths(String... disks) {
    return Arrays.stream(disks).map(this::at).toList();
  }

  private void create(String... disks) throws IOException {
    for (String disk : disks) {
      MemberImages.sparse(directory.resolve(disk), 8 << 20);
    }
  }

  /** Creates an array whose data begins with its name. */
  private void create(String array, List<String> disks) throws Exception {
    assertThat(Cli.run("create", array, disks.get(0), disks.get(1), "--assume-clean").code())
        .isZero();
    start(ScanConfig.NONE, NodeRequest.Assemble.of(array, disks));
    node.device(array).write(0, ByteBuffer.wrap(Arrays.copyOf(array.getBytes(UTF_8), 512)));
    forget(array);
  }

  /**
   * Deletes the node's records of the arrays, as on another host or in a container without
   * persistent state.
   */
  private void forget(String... arrays) throws IOException {
    for (String array : arrays) {
      awaitRemembered("\"%s\"".formatted(array));
    }
    node.close();
    Files.delete(stateFile());
  }

  private Path stateFile() {
    return directory.resolve("state/n1.json");
  }

  private void start(ScanConfig scan, NodeRequest.Assemble... onCommandLine) throws Exception {
    node =
        NodeDaemon.start(
            NodeConfig.of("n1")
                .withSocket(directory.resolve("node.sock"))
                .withArrays(onCommandLine)
                .withScan(scan.withLast(stateFile())),
            Env.system());
  }

  private void awaitRemembered(String text) {
    Awaitility.await()
        .until(() -> Files.exists(stateFile()) && Files.readString(stateFile()).contains(text));
  }

  private Cli.Run run(Object... arguments) {
    return Cli.at(node.socket().orElseThrow(), arguments);
  }

  private String served(String array) throws IOException {
    ByteBuffer begin = ByteBuffer.allocate(512);
    node.device(array).read(0, begin);
    return new String(begin.array(), UTF_8).replace("\0", "");
  }

  /** Returns the configuration that the node prints, as a later node would read it. */
  private ScanConfig printedConfig() throws IOException {
    return read(run("config").out());
  }

  private ScanConfig read(String config) throws IOException {
    return NodeConfigFile.read(
            Files.writeString(directory.resolve("n1.yaml"), config),
            Mirrorctl.commandLineFor("node").getSubcommands().get("node").getCommandSpec())
        .scan();
  }

  @Test
  void thePrintedConfigurationStaysValidAfterABoot() throws Exception {
    create("a", "b", "c", "d");
    boot("a", "b", "c", "d");
    create("one", paths("a", "b"));
    create("two", paths("c", "d"));
    start(
        ScanConfig.NONE,
        NodeRequest.Assemble.of("one", paths("a", "b")),
        NodeRequest.Assemble.of("two", paths("c", "d")));
    ScanConfig config = printedConfig();
    assertThat(config.disks()).containsExactly("/dev/loop*");
    assertThat(config.arrays()).allMatch(array -> array.uuid().isPresent());

    forget("one", "two");
    boot("d", "a", "c", "b");
    start(config);

    assertThat(served("one")).isEqualTo("one");
    assertThat(served("two")).isEqualTo("two");
    assertThat(run("status").out()).doesNotContain("degraded", "waiting");
  }

  private NodeRequest.Assemble assembleRequest(String array, String... disks) {
    return NodeRequest.Assemble.of(array, paths(disks));
  }

  private WantedArray byNames(String array, String... disks) {
    return new WantedArray(array, paths(disks), Optional.empty(), false, false, false);
  }

  /**
   * The configuration is in the form of an earlier release, and the node's records identify the
   * array.
   */
  @Tag("slow")
  @ParameterizedTest
  @ValueSource(booleans = {true, false})
  void anArrayThatIsConfiguredByNamesHasItsOwnDisksAfterEachBoot(boolean onCommandLine)
      throws Exception {
    create("a", "b", "c", "d", "empty1", "empty2");
    boot("a", "b", "c", "d");
    create("one", paths("a", "b"));
    create("stranger", paths("c", "d"));
    ScanConfig config =
        onCommandLine
            ? ScanConfig.NONE
            : new ScanConfig(List.of(), List.of(byNames("one", "a", "b")));
    NodeRequest.Assemble[] option =
        onCommandLine
            ? new NodeRequest.Assemble[] {assembleRequest("one", "a", "b")}
            : new NodeRequest.Assemble[0];
    start(config, option);
    awaitRemembered("\"one\"");

    for (List<String> order :
        List.of(
            List.of("c", "d", "a", "b"),
            List.of("c", "d", "b", "a"), // These are the positions of the disks in the last boot.
            List.of("empty1", "empty2", "d", "b", "a"),
            List.of("b", "empty1", "c", "a"),
            List.of("a", "b"))) {
      boot(order.toArray(String[]::new));
      start(config, option);

      assertThat(run("status").out()).as("%s", order).contains("one : clean", "[2/2]");
      assertThat(served("one")).isEqualTo("one");
      awaitRemembered(at("a"));
    }
  }

  @Test
  void aUuidIsEnough() throws Exception {
    create("a", "b", "c");
    boot("a", "b");
    create("one", paths("a", "b"));
    start(ScanConfig.NONE, assembleRequest("one", "a", "b"));
    String uuid = MdUuid.format(printedConfig().arrays().getFirst().uuid().orElseThrow());
    forget("one");
    boot("c", "b", "a");

    start(read("arrays: [{name: one, uuid: \"%s\"}]".formatted(uuid)));

    assertThat(run("status").out()).contains("one : clean", "[2/2]");
    assertThat(served("one")).isEqualTo("one");
  }

  @ParameterizedTest
  @ValueSource(booleans = {true, false})
  void aReplacementDiskIsFoundAfterABoot(boolean oldDiskPresent) throws Exception {
    create("a", "b", "new");
    boot("a", "b", "new");
    create("one", paths("a", "b"));
    var config = new ScanConfig(List.of(), List.of(byNames("one", "a", "b")));
    start(config);
    Cli.Run replaced = run("replace", "one", at("b"), "--with", at("new"), "--wait");
    assertThat(replaced.code()).as(replaced.err()).isZero();
    assertThat(replaced.out()).contains("one needs uuid: ", "[\"/dev/loop*\"]");
    assertThat(run("remove", "one", at("b")).code()).isZero();
    awaitRemembered(at("new"));

    boot(oldDiskPresent ? new String[] {"b", "new", "a"} : new String[] {"new", "a"});
    start(config);

    assertThat(run("status").out()).contains("one : clean", "[2/2]");
    assertThat(served("one")).isEqualTo("one");
  }

  /** The copy was made while the array was in use, and the original disk is missing. */
  @Tag("slow")
  @ParameterizedTest
  @ValueSource(strings = {"names", "uuid", "uuid and places"})
  void aCopyIsNotUsedInPlaceOfAMissingDisk(String configured) throws Exception {
    create("a", "b", "c", "d");
    boot("a", "b");
    create("one", paths("a", "b"));
    start(ScanConfig.NONE, assembleRequest("one", "a", "b"));
    awaitRemembered("\"one\"");
    Path copy = Files.copy(contentsOf("b"), directory.resolve("copy"));
    node.device("one").write(4096, ByteBuffer.wrap(new byte[4096]));
    WantedArray byUuid = printedConfig().arrays().getFirst();
    ScanConfig config =
        switch (configured) {
          case "names" -> new ScanConfig(List.of(), List.of(byNames("one", "a", "b")));
          case "uuid" -> new ScanConfig(List.of(), List.of(byUuid));
          default -> printedConfig();
        };
    byte[] before = Files.readAllBytes(copy);

    boot("c", "d", "copy", "a");
    start(config);

    assertThat(run("status").out()).contains("one : waiting");
    assertThat(run("detail", "one").err()).doesNotContain("--force");
    shutDown();
    assertThat(Files.readAllBytes(copy)).isEqualTo(before);
  }

  @Test
  void aDiskThatWasBehindADiskServerIsNotOpenedDirectly() throws Exception {
    create("a", "b");
    boot("a", "b");
    create("one", paths("a", "b"));
    start(ScanConfig.NONE, assembleRequest("one", "a", "b"));
    WantedArray array = printedConfig().arrays().getFirst();
    forget("one");
    String server = "nbd+unix:///?socket=" + directory.resolve("not-started");
    new LastKnownDisks(Optional.of(stateFile()))
        .record(
            "one",
            new LastKnownDisks.ArrayDisks(
                array.uuid().orElseThrow(), ImmutableList.of(at("a"), server), ImmutableList.of()));

    start(new ScanConfig(List.of(at("a"), server), List.of(array)));

    assertThat(run("status").out()).contains("one : waiting");
  }

  @Test
  void theKeywordFailedRemovesFaultyMembersWhateverTheirNames() throws Exception {
    create("a", "b");
    boot("a", "b");
    create("one", paths("a", "b"));
    start(ScanConfig.NONE, assembleRequest("one", "a", "b"));
    assertThat(run("remove", "one", "failed").out()).contains("no member is faulty");
    assertThat(run("fail", "one", at("b")).code()).isZero();

    assertThat(run("remove", "one", "failed").code()).isZero();

    assertThat(node.execute(new NodeRequest.Detail("one")).members())
        .extracting(ArrayDetail.Member::path)
        .containsExactly(at("a"));
  }
}
