package io.mirrorctl.it;

import static io.mirrorctl.it.ClusterNodes.ask;
import static io.mirrorctl.it.ClusterNodes.awaitExport;
import static io.mirrorctl.it.ClusterNodes.eventually;
import static io.mirrorctl.it.StoredData.BLOCK;
import static io.mirrorctl.it.StoredData.BLOCKS;
import static io.mirrorctl.it.StoredData.DAMAGED;
import static io.mirrorctl.it.StoredData.HOLDER;
import static io.mirrorctl.it.StoredData.rewritten;
import static io.mirrorctl.it.StoredData.writtenBy;
import static java.nio.file.StandardOpenOption.WRITE;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import com.google.common.hash.Hashing;
import com.google.common.io.Closer;
import io.mirrorctl.cli.setup.SetupInDirectory;
import io.mirrorctl.core.FreePorts;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.pool.MountedImage;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.iscsi.PlainInitiator;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.FailoverClient;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.nbd.client.NbdExportInfoQuery;
import io.mirrorctl.nbd.failover.FailoverRecord;
import io.mirrorctl.nbd.failover.FailoverReply;
import io.mirrorctl.nbd.failover.FailoverRequest;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.DamageReport;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.SnapshotDetail;
import io.mirrorctl.node.daemon.VolumeRollback;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashSet;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.function.IntFunction;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * Tests that this build opens all the {@linkplain StoredData data} that the releases since 0.2 have
 * stored. A release is given by its minor version. A record that cannot be read usually counts as
 * empty, so each test checks behavior that needs the record.
 */
@Tag("slow")
@Timeout(value = 4 * TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class StoredDataIT {
  private static final IntFunction<String> FIRST_SNAPSHOT = writtenBy("vol");
  private static final IntFunction<String> SECOND_SNAPSHOT = rewritten(FIRST_SNAPSHOT, "second", 0);
  private static final IntFunction<String> VOLUME = rewritten(SECOND_SNAPSHOT, "last", 256);

  @TempDir Path directory;
  private final Closer running = Closer.create();
  private final Endpoint portal = new Endpoint.Tcp("127.0.0.1", FreePorts.next());

  @AfterEach
  void stop() throws IOException {
    running.close();
  }

  @ParameterizedTest
  @CsvSource({
    "2,clean", "3,clean", "4,clean", "5,clean", "6,clean",
    "2,crashed", "3,crashed", "4,crashed", "5,crashed", "6,crashed"
  })
  void aStandaloneNodeContinues(int release, String part) throws Exception {
    StoredData.unpack(release, part, directory);
    Path first = file("m/a");
    Path second = file(release >= 4 ? "elsewhere/c" : "m/b");
    IntFunction<String> writers = writtenBy("m");
    if (part.equals("crashed")) {
      writers = rewritten(writers, "n1", 0);
      interruptWrite(second, 5);
    }
    if (release >= 3) {
      corruptEach(first, second);
    }
    if (release >= 4) {
      Files.move(file("unplugged"), file("r/b"));
    }
    MemberFiles.runInProcess(List.of("node", "--check", "--config=" + file("saved.yaml")));

    NodeProcess node =
        start("n1", "--iscsi=" + portal, assemble("m"), assemble("lun"), assemble("marked"));
    ClusterNodes.awaitInSync(node);
    assertThat(ClusterNodes.detail(node).members())
        .filteredOn(member -> member.state().equals("in-sync"))
        .extracting(ArrayDetail.Member::path)
        .containsExactlyInAnyOrder(first.toString(), second.toString());
    if (release >= 4) {
      assertThat(ask(node, new NodeRequest.Damage("m", false)).entries())
          .extracting(DamageReport.Entry::kind)
          .containsOnlyOnce(DamageReport.Kind.DAMAGED);
    }
    assertContent(node, "m", release >= 4 ? DAMAGED : BLOCKS, writers);
    if (release >= 3) {
      ChecksumArrays.awaitConversion(node);
      ChecksumArrays.checkAndRepair(node);
    }
    assertLun(node);
    assertThat(isNeverWritten(node, "marked")).isFalse();
    if (release >= 4) {
      assertRememberedArray(node);
    }
    if (release >= 5) {
      awaitExport(node, "blank");
      assertThat(isNeverWritten(node, "blank")).isTrue();
    }
    assertThat(node.terminate()).as(node.log()).isZero();
    MemberFiles.assertEqualAndClean(List.of(first, second));
    Superblock superblock = MemberFiles.superblock(file("lun/a"));
    assertThat(superblock.ctime())
        .as("the creation time in the form that mdadm needs")
        .isEqualTo(superblock.ctimeInstant().getEpochSecond());
  }

  @ParameterizedTest
  @ValueSource(ints = {2, 3, 4, 5, 6})
  void aClusterContinuesAfterAllItsNodesHaveDied(int release) throws Exception {
    StoredData.unpack(release, "cluster", directory);
    List<Path> disks = List.of(file("m/a"), file("m/b"));
    List<Integer> interrupted = List.of(5, 260); // One is in the bitmap of each node.
    for (int block : interrupted) {
      interruptWrite(disks.getLast(), block);
    }
    if (release >= 3) {
      corruptEach(disks.getFirst(), disks.getLast());
    }
    EmbeddedZooKeeper zookeeper = StoredData.zookeeper(directory);
    running.register(zookeeper::close);
    DiskServerProcess server = serve(disks.getLast());
    List<String> options =
        List.of(
            "--cluster=c",
            "--zookeeper=" + zookeeper.connectString(),
            "--assemble=m=%s,%s".formatted(disks.getFirst(), server.url()),
            assemble("lun"));
    List<String> first = new ArrayList<>(options);
    first.add("--iscsi=" + portal);
    if (release >= 5) {
      serve(file("mount"), "--name=p", "--nbd=unix:" + file("pool.sock"));
      first.add("--config=" + file("n1.yaml"));
    }

    // The second node starts first, so only the stored names give it the second number.
    NodeProcess two = start("n2", options.toArray(String[]::new));
    NodeProcess one = start("n1", first.toArray(String[]::new));
    assertThat(ClusterNodes.members(one))
        .map(member -> member.name() + " " + member.number())
        .containsExactlyInAnyOrder("n1 1", "n2 2");
    ClusterNodes.awaitInSync(two);
    ClusterNodes.awaitInSync(one);
    // A cluster may keep either version of an interrupted write.
    Set<Integer> kept = new HashSet<>();
    for (int block : interrupted) {
      if (Arrays.equals(read(disks.getFirst(), block), StoredData.block("interrupted", block))) {
        kept.add(block);
      }
    }
    IntFunction<String> flushed = rewritten(rewritten(writtenBy("m"), "n1", 0), "n2", 256);
    for (NodeProcess node : List.of(two, one)) {
      assertContent(
          node, "m", BLOCKS, block -> kept.contains(block) ? "interrupted" : flushed.apply(block));
    }
    if (release >= 3) {
      ChecksumArrays.awaitConversion(one);
      ChecksumArrays.checkAndRepair(one);
    }
    assertThat(MemberFiles.sameData(disks.getFirst(), disks.getLast())).isTrue();
    assertLun(one);
    if (release >= 4) {
      // Only the record of the in-sync members permits an automatic start with one disk.
      assertContent(two, "r", BLOCKS, writtenBy("r"));
      Files.move(file("unplugged"), file("r/b"));
      assertRememberedArray(one);
    }
    if (release >= 5) {
      assertVolume(release, two);
      FailoverRecord failover = failover(one);
      assertThat(failover.hosts()).map(FailoverRecord.Candidate::host).containsExactly("h1", "h2");
      assertThat(failover.settings()).isEqualTo(Map.of("--at", "/data"));
      assertThat(failover.paused()).isTrue();
    }
  }

  @ParameterizedTest
  @ValueSource(ints = {5, 6})
  void theVolumesAndSnapshotsOfAHostContinue(int release) throws Exception {
    HostPrerequisites.requireRoot();
    Path pools = running.register(MountedImage.create(directory, "xfs", 512)).directory();
    StoredData.unpack(release, "volumes", directory);
    List<Path> members =
        List.of(find(pools.resolve("a"), "vol.*"), find(pools.resolve("b"), "vol.*"));
    corruptEach(members.getFirst(), members.getLast());
    for (String pool : List.of("a", "b")) {
      Path image = file("from-" + pool);
      MemberFiles.runInProcess(
          List.of("export", "vol@second", image.toString(), "--pool=" + pools.resolve(pool)));
      StoredData.assertContent(Files.readAllBytes(image), BLOCKS, SECOND_SNAPSHOT);
    }

    Instant started = Instant.now();
    NodeProcess node = start("n1", "--config=" + file("n1.yaml"));
    assertVolume(release, node);
    if (release >= 6) {
      endSchedule(node, started);
    }
    run(node, "check", "vol", "--convert");
    assertThat(MemberFiles.sameData(members.getFirst(), members.getLast())).isTrue();
    for (Path member : members) {
      write(member, 1200, withSameCrc32c(StoredData.block("vol", 1200)));
      run(node, "check", "vol", "--mend");
      assertContent(node, "vol", BLOCKS, VOLUME);
      assertThat(MemberFiles.sameData(members.getFirst(), members.getLast())).isTrue();
    }

    run(node, "create", "imported", "--from=" + file("first.img"));
    assertContent(node, "imported", BLOCKS, FIRST_SNAPSHOT);
    run(node, "create", "clone", "--from=vol@second");
    assertContent(node, "clone", BLOCKS, SECOND_SNAPSHOT);
    rollBack(node, "vol@first");
    assertContent(node, "vol", BLOCKS, FIRST_SNAPSHOT);

    if (release >= 6) {
      HostPrerequisites.requirePrograms("qemu-img");
      run(node, "create", "restored", "--from=" + find(file("backup"), "*.inc1.qcow2"));
      assertContent(node, "restored", BLOCKS, SECOND_SNAPSHOT);

      VolumeRollback.Status interrupted = ask(node, new VolumeRollback.State("back"));
      assertThat(interrupted.incomplete()).isTrue();
      assertThat(interrupted.snapshot()).contains("back@target");
      assertSnapshot(node, interrupted.undo().orElseThrow(), writtenBy("undone"));
      rollBack(node, "back@target");
      assertContent(node, "back", BLOCKS, writtenBy("target"));
    }
  }

  @ParameterizedTest
  @ValueSource(ints = {5, 6})
  void snapshotsRegainALostAndAnEmptyCopy(int release) throws Exception {
    HostPrerequisites.requireRoot();
    Path pools = running.register(MountedImage.create(directory, "xfs", 512)).directory();
    StoredData.unpack(release, "volumes", directory);
    Path pool = pools.resolve("b");
    Path lost = find(pool, "vol@first.*.img");
    Path empty = find(pool, "vol@second.*.img");
    Files.delete(lost);
    Files.delete(find(pool, "vol@first.*.manifest"));
    Files.write(empty, new byte[0]);

    NodeProcess node = start("n1", "--config=" + file("n1.yaml"));
    eventually("the copies", () -> Files.exists(lost) && Files.size(empty) > 0);
    assertThat(node.terminate()).as(node.log()).isZero();

    for (String name : List.of("vol@first", "vol@second")) {
      MemberFiles.runInProcess(List.of("export", name, file(name).toString(), "--pool=" + pool));
    }
    StoredData.assertContent(Files.readAllBytes(file("vol@first")), BLOCKS, FIRST_SNAPSHOT);
    StoredData.assertContent(Files.readAllBytes(file("vol@second")), BLOCKS, SECOND_SNAPSHOT);
  }

  @ParameterizedTest
  @ValueSource(ints = {4, 5, 6})
  void setupContinues(int release) throws Exception {
    StoredData.unpack(release, "setup", directory);
    Path etc = file("h1/etc/mirrorctl");
    Path cluster = etc.resolve("lab.cluster");
    String definition = Files.readString(cluster);
    String identity = Files.readString(etc.resolve("host.pem"));
    // The encoding of the key may change, but the host must keep its certificate.
    String certificate = identity.substring(identity.indexOf("-----BEGIN CERTIFICATE"));

    setup("h3", "--join", cluster);
    assertThat(file("h3/etc/mirrorctl/lab.cluster")).hasContent(definition);

    // This command needs the stored disk, and rewrites the files from the stored settings.
    setup("h1", "--remove-disk", "a");
    assertThat(cluster).hasContent(definition);
    assertThat(etc.resolve("host.pem")).content().contains(certificate);

    // Setup deletes only the files that its state records as unedited.
    List<Path> generated =
        List.of(file("h2/etc/mirrorctl/node.yaml"), file("h2/etc/mirrorctl/zoo.cfg"));
    assertThat(generated).allMatch(Files::exists);
    setup("h2", "--remove");
    assertThat(generated).noneMatch(Files::exists);
  }

  private void assertLun(NodeProcess node) throws Exception {
    assertContent(node, "lun", BLOCKS, writtenBy("lun"));
    eventually(
        "the LUN",
        () -> {
          try (PlainInitiator initiator = PlainInitiator.loginWithRetries(portal)) {
            return initiator.read(0) == 'l';
          }
        });
    try (PlainInitiator initiator = PlainInitiator.loginWithRetries(portal)) {
      assertThat(file("lun.identifier")).hasContent(Long.toHexString(initiator.identifier()));
      assertThat(initiator.keys()).containsExactly(7L);
      assertThat(initiator.holder()).containsExactly(7L);
    }
    assertThat(PlainInitiator.loginStatus(portal, 2, "AnotherSecretEntirely")).isNotZero();
  }

  /**
   * Only a failure that is recorded as transient permits a re-add. A node that has lost the claim
   * of an attachment refuses both clients.
   */
  private void assertRememberedArray(NodeProcess node) throws Exception {
    assertThat(ask(node, new NodeRequest.Autostart()).remembered()).contains("r");
    assertContent(node, "r", BLOCKS, writtenBy("r"));
    var stranger = new ExclusiveClientAttachLock.Client(new UUID(2, 2), "stranger");
    assertThatThrownBy(() -> StoredData.attach(node, "r", stranger, true).close())
        .isInstanceOf(IOException.class);
    StoredData.attach(node, "r", HOLDER, true).detach();

    eventually(
        "the re-add",
        () ->
            ClusterNodes.detail(node, "r").members().stream()
                .map(ArrayDetail.Member::state)
                .toList()
                .equals(List.of("in-sync", "in-sync")));
    assertThat(MemberFiles.sameData(file("r/a"), file("r/b"))).isTrue();
  }

  private void assertVolume(int release, NodeProcess node) throws Exception {
    assertContent(node, "vol", BLOCKS, VOLUME);
    eventually(
        "the snapshots",
        () ->
            ask(node, new NodeRequest.Snapshots()).stream()
                .filter(one -> one.recorded() && one.state().equals(SnapshotDetail.READY))
                .map(SnapshotDetail::name)
                .toList()
                .containsAll(List.of("vol@first", "vol@second")));
    assertSnapshot(node, "vol@first", FIRST_SNAPSHOT);
    assertSnapshot(node, "vol@second", SECOND_SNAPSHOT);
    if (release >= 6) {
      assertThat(ask(node, new NodeRequest.Schedules()))
          .singleElement()
          .satisfies(schedule -> assertThat(schedule.keep()).contains("daily=7"));
    }
  }

  /**
   * Awaits the snapshot that the stored schedule takes at once, and deletes it. It may have caught
   * the planted corruption before a read repaired that, and a check would then report the damage.
   */
  private static void endSchedule(NodeProcess node, Instant started) {
    SnapshotDetail taken =
        await("the scheduled snapshot")
            .atMost(TestTimeout.AFTER)
            .until(
                () ->
                    ask(node, new NodeRequest.Snapshots()).stream()
                        .filter(one -> one.state().equals(SnapshotDetail.READY))
                        .filter(one -> one.time().isAfter(started))
                        .findAny(),
                Optional::isPresent)
            .orElseThrow();
    run(node, "snapshot", "vol", "--keep=off");
    run(node, "delete", taken.name(), "--force");
  }

  private void assertSnapshot(NodeProcess node, String name, IntFunction<String> writers)
      throws IOException {
    run(node, "export", name, file(name).toString());
    StoredData.assertContent(Files.readAllBytes(file(name)), BLOCKS, writers);
  }

  private static void assertContent(
      NodeProcess node, String array, int blocks, IntFunction<String> writers) throws IOException {
    // A LUN and a claimed array admit only readers.
    NbdClientConfig config =
        NbdClientConfig.DEFAULT
            .withReadOnly(true)
            .withRetryLimit(Duration.ZERO)
            .withTimeouts(TestTimeout.AFTER, TestTimeout.AFTER);
    NbdUri uri = NbdUri.parse(node.ready().uri(array));
    try (BlockDevice device =
        await(array)
            .atMost(TestTimeout.AFTER)
            .ignoreExceptions()
            .until(() -> NbdDevice.connect(uri, config, Env.system()), _ -> true)) {
      StoredData.assertContent(device, blocks, writers);
    }
  }

  private static boolean isNeverWritten(NodeProcess node, String array) throws IOException {
    return NbdExportInfoQuery.isNeverWritten(
        NbdUri.parse(node.ready().uri(array)), NbdClientConfig.DEFAULT, Env.system());
  }

  private static FailoverRecord failover(NodeProcess node) throws Exception {
    var read = new FailoverRequest.Read(MdUuid.parse(ClusterNodes.detail(node, "vol").uuid()));
    NbdUri uri = NbdUri.parse(node.ready().uri(""));
    try (var client = new FailoverClient(uri, NbdClientConfig.DEFAULT, Env.system())) {
      return ((FailoverReply.Accepted) client.execute(List.of(read)).join().getFirst())
          .view()
          .record();
    }
  }

  /** Simulates a write that reached one disk. Only the stored bitmap leads a resync to it. */
  private static void interruptWrite(Path disk, int block) throws IOException {
    assertThat(MemberFiles.dirtyChunks(disk)).isPositive();
    write(disk, block, StoredData.block("interrupted", block));
  }

  /** With two copies, only a stored checksum identifies the correct one. */
  private static void corruptEach(Path first, Path second) throws IOException {
    MemberFiles.corrupt(first, 1200L * BLOCK);
    MemberFiles.corrupt(second, 1500L * BLOCK);
  }

  /** Returns other data, which only a combined checksum tells from the given block. */
  private static byte[] withSameCrc32c(byte[] block) {
    byte[] polynomial = HexFormat.of().parseHex("f176ec0501");
    byte[] other = block.clone();
    for (int i = 0; i < polynomial.length; i++) {
      other[i] ^= polynomial[i];
    }
    assertThat(Hashing.crc32c().hashBytes(other)).isEqualTo(Hashing.crc32c().hashBytes(block));
    return other;
  }

  private static long position(Path disk, int block) throws IOException {
    return MemberFiles.superblock(disk).dataOffset() * SectorRange.SECTOR_BYTES
        + (long) block * BLOCK;
  }

  private static byte[] read(Path disk, int block) throws IOException {
    try (FileChannel file = FileChannel.open(disk)) {
      ByteBuffer data = ByteBuffer.allocate(BLOCK);
      assertThat(file.read(data, position(disk, block))).isEqualTo(BLOCK);
      return data.array();
    }
  }

  private static void write(Path disk, int block, byte[] data) throws IOException {
    try (FileChannel file = FileChannel.open(disk, WRITE)) {
      file.write(ByteBuffer.wrap(data), position(disk, block));
      file.force(false);
    }
  }

  private Path file(String name) {
    return directory.resolve(name);
  }

  private static Path find(Path parent, String glob) throws IOException {
    try (var files = Files.newDirectoryStream(parent, glob)) {
      return files.iterator().next();
    }
  }

  private String assemble(String array) {
    return "--assemble="
        + MemberFiles.assemble(array, List.of(file(array + "/a"), file(array + "/b")));
  }

  private NodeProcess start(String name, String... options) {
    List<String> command = new ArrayList<>(List.of("env", "XDG_STATE_HOME=" + file("state")));
    command.addAll(Jvm.mirrorctl());
    command.addAll(StoredData.nodeOptions(directory, name));
    command.addAll(List.of(options));
    NodeProcess node = NodeProcess.ofCommand(file(name + ".log"), command);
    running.register(node::kill);
    return node;
  }

  private DiskServerProcess serve(Path disk, Object... options) {
    DiskServerProcess server = DiskServerProcess.start(disk, options);
    running.register(server::kill);
    return server;
  }

  private static void run(NodeProcess node, String... arguments) {
    Stream<String> socket = Stream.of("--socket=" + node.ready().socket());
    MemberFiles.runInProcess(Stream.concat(Stream.of(arguments), socket).toList());
  }

  private void rollBack(NodeProcess node, String snapshot) {
    MemberFiles.mirrorctl("rollback", snapshot, "--force", "--socket", node.ready().socket())
        .environment("MIRRORCTL_RUNTIME_DIRECTORY", file("run"))
        .run();
  }

  private void setup(String host, Object... arguments) throws Exception {
    Files.createDirectories(file(host + "/etc"));
    Files.createDirectories(file(host + "/run/systemd/system"));
    Stream<Object> command = Stream.concat(Stream.of(file(host), "setup"), Stream.of(arguments));
    assertThat(SetupInDirectory.run(command.map(Object::toString).toArray(String[]::new))).isZero();
  }
}
