package io.mirrorctl.cli.setup;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.cli.command.Mirrorctl;
import io.mirrorctl.cli.command.NodeRig;
import io.mirrorctl.cli.host.FakeSystemd;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.DirectoryPool;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.core.pool.MountedImage;
import io.mirrorctl.core.pool.OpenMembers;
import io.mirrorctl.core.pool.PoolMarker;
import io.mirrorctl.core.pool.PoolReserve;
import io.mirrorctl.core.pool.PoolSpace;
import io.mirrorctl.core.pool.PoolSuccession;
import io.mirrorctl.node.MirrorNode;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.PoolConfig;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.VolumeChange;
import io.mirrorctl.node.daemon.VolumeConfig;
import io.mirrorctl.node.host.CertificateAuthority;
import java.io.IOException;
import java.io.PrintWriter;
import java.io.RandomAccessFile;
import java.io.StringWriter;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalDouble;
import java.util.UUID;
import java.util.stream.Stream;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * Tests the pool options of {@code setup} on a simulated standalone host. The scenario {@code
 * volumes} of {@code packaging/try-cluster} tests them in a cluster, with real mounts.
 */
class PoolSetupTest {
  private static final String NODE = "/etc/mirrorctl/node.yaml";

  @TempDir Path directory;
  private FakeSystemd system;
  private HostSystem host;
  private Path pool;
  private String fileSystem = "xfs";
  private String mountPoint = "/srv/50% x";

  @BeforeEach
  void createHost() throws IOException {
    system = new FakeSystemd(directory.resolve("host"));
    host =
        new HostSystem(
            system.host.root(),
            command ->
                command.getFirst().equals("findmnt")
                    ? """
                    {"filesystems": [{"fstype": "%s", "maj:min": "9:9", "target": "%s", "options": "rw"}]}
                    """
                        .formatted(fileSystem, mountPoint)
                    : system.host.programs().run(command));
    pool = Files.createDirectory(directory.toRealPath().resolve("a \"$b\" %c"));
  }

  private String setup(int status, Object... arguments) {
    var output = new StringWriter();
    var writer = new PrintWriter(output);
    int code =
        Mirrorctl.commandLineFor("detach")
            .addSubcommand(new SetupCommand(host, new HostNetwork.Sockets()))
            .setOut(writer)
            .setErr(writer)
            .execute(
                Stream.concat(Stream.of("setup"), Stream.of(arguments).map(Object::toString))
                    .toArray(String[]::new));
    assertThat(code).as(output.toString()).isEqualTo(status);
    return output.toString();
  }

  private String setupWithoutChanges(int status, Object... arguments) throws IOException {
    Map<Path, String> before = system.files();
    Optional<PoolMarker> marker = PoolMarker.read(pool);
    system.commands.clear();
    String output = setup(status, arguments);
    assertThat(system.files()).isEqualTo(before);
    assertThat(system.commands).isEmpty();
    assertThat(PoolMarker.read(pool)).isEqualTo(marker);
    return output;
  }

  private PoolMarker marker() throws IOException {
    return PoolMarker.read(pool).orElseThrow();
  }

  @Test
  void aDirectoryIsAddedRemovedAndAdopted() throws IOException {
    setup(0);
    setupWithoutChanges(0, "--pool", pool, "--dry-run");
    setup(0, "--pool", pool, "--replace-after", "5m");
    UUID uuid = marker().uuid();
    assertThat(Files.getPosixFilePermissions(pool))
        .isEqualTo(PosixFilePermissions.fromString("rwx------"));
    assertThat(host.path(NODE)).content().contains(uuid.toString(), "replace-after: \"5m\"");
    assertThat(host.path("/etc/systemd/system/mirrorctl@node.service.d/pools.conf"))
        .content()
        .contains("\nAfter=srv-50\\x25\\x20x.mount\n");
    assertThat(host.path(HostSystem.SETUP_STATE))
        .as("the state, which earlier releases read strictly")
        .content()
        .doesNotContain("\"pools\"");
    setupWithoutChanges(0, "--pool", pool);

    setup(0, "--overcommit", "2.5");
    assertThat(marker().overcommit()).isEqualTo(2.5);
    assertThat(system.commands).as("restarts").isEmpty();

    Path member = Files.createFile(pool.resolve(new MemberFileName("v", uuid, 1, false) + ""));
    system.active.clear();
    setupWithoutChanges(4, "--remove-pool", pool);
    setup(0, "--remove");
    assertThat(system.files()).isEmpty();
    assertThat(member).exists();
    assertThat(marker().retired()).isTrue();

    setup(0, "--pool", pool);
    assertThat(marker()).isEqualTo(new PoolMarker(uuid, Optional.empty(), 2.5, false));
  }

  private MirrorNode startNode() throws IOException, InterruptedException {
    HostSetupSettings settings = SetupState.load(host).orElseThrow().settings();
    Path socket = Files.createDirectories(host.path("/run/mirrorctl")).resolve("node.sock");
    return MirrorNode.start(
        NodeConfig.of(settings.name())
            .withSocket(socket)
            .withScan(ScanConfig.NONE.withLast(directory.resolve("node.json")))
            .withVolumes(
                VolumeConfig.of(
                    settings.pools().entries().stream()
                        .map(one -> new PoolConfig(one.name(), one.uuid(), one.directory()))
                        .toArray(PoolConfig[]::new))));
  }

  @Tag("slow")
  @Test
  void aFailedPoolReturnsOrIsReplacedWithoutSilentLoss() throws Exception {
    Path other = Files.createDirectory(directory.resolve("b"));
    try (var xfs = MountedImage.create(directory, "xfs", 512)) {
      Path dead = Files.createDirectory(xfs.directory().resolve("a"));
      Path sibling = Files.createDirectory(xfs.directory().resolve("c"));
      setup(0, "--pool", dead, "--pool", other, "--pool", sibling);
      PoolMarker old = PoolMarker.read(dead).orElseThrow();
      try (MirrorNode node = startNode()) {
        var _ = node.createVolume(VolumeChange.Create.of("safe", 2 << 20).withPools("a", "b"));
        var _ = node.createVolume(VolumeChange.Create.of("lost", 2 << 20).withPools("a", "c"));
        setupWithoutChanges(4, "--replace-pool", "a", "--with", pool, "--force");

        BlockDevice device = node.device("lost");
        device.write(0, ByteBuffer.allocate(4096).putLong(0, 42), WriteOption.ONLY_DURABLE);
        device.write(4096, ByteBuffer.allocate(4096).putLong(0, 43));
        try (var _ =
            OpenMembers.open(
                Files.write(dead.resolve("image"), new byte[4096]), new DeviceAccess.ReadOnly())) {
          xfs.crash();
          xfs.unmount(); // This waits until the node has closed its files.
        }
        await()
            .atMost(TestTimeout.AFTER)
            .until(() -> node.pools().pools().getLast().fault().isPresent());
        setupWithoutChanges(2, "--replace-pool", "a");
        setupWithoutChanges(2, "--replace-pool", "x", "--with", pool);
        setupWithoutChanges(4, "--replace-pool", "a", "--with", other, "--force");
        setupWithoutChanges(4, "--replace-pool", "a", "--with", directory, "--force");
        assertThat(setup(4, "--replace-pool", "a", "--with", pool))
            .contains("volume lost")
            .doesNotContain("volume safe");

        xfs.mount();
        await()
            .atMost(TestTimeout.AFTER)
            .ignoreExceptions()
            .until(() -> {
              var read = ByteBuffer.allocate(4096);
              device.read(0, read);
              return read.getLong(0) == 42;
            });
        assertThatThrownBy(device::flush)
            .isInstanceOfSatisfying(
                DeviceException.class,
                e -> assertThat(e.failure()).isEqualTo(IoFailure.VOLATILE_LOSS));
        device.flush();
        device.close();
      }
      xfs.unmount();
      setupWithoutChanges(4, "--replace-pool", "a", "--with", pool);
      setupWithoutChanges(0, "--replace-pool", "a", "--with", pool, "--force", "--dry-run");
      setup(0, "--replace-pool", "a", "--with", pool, "--force");

      HostPools.Entry next =
          SetupState.load(host).orElseThrow().settings().pools().entries().getFirst();
      assertThat(next.name()).isEqualTo("a");
      assertThat(next.uuid()).isEqualTo(marker().uuid()).isNotEqualTo(old.uuid());
      assertThat(PoolSuccession.hasReplaced(next.uuid(), old.uuid())).isTrue();
    }
  }

  @Tag("slow")
  @Test
  void aPoolIsMountedAgainUnlessItsDiskKeepsFailing() throws IOException {
    try (var xfs = MountedImage.create(directory, "xfs", 512)) {
      pool = xfs.directory();
      HostSystem.local().run("xfs_io", "-c", "label -s mirrorctl", pool.toString());
      UUID uuid = new PoolDisk(host, xfs.device()).findPool().orElseThrow();
      new PoolMarker(uuid, Optional.empty(), 1, false).write(pool);
      var disk = Optional.of(new HostPools.Disk(xfs.device().toString(), false));
      var entry = new HostPools.Entry("p", uuid, pool.toString(), pool.toString(), disk, 0);
      var mounting =
          new HostSystem(
              host.root(),
              command -> {
                String output = host.programs().run(command);
                if (command.contains("start")) {
                  xfs.mount();
                } else {
                  xfs.unmount();
                }
                return output;
              });
      var remounter = new PoolRemounter(mounting, entry);

      xfs.unmount();
      remounter.check(Instant.EPOCH);
      assertThat(pool).as("after an operator's unmount").isEmptyDirectory();
      xfs.mount();

      xfs.crash();
      var busy =
          new HostSystem(
              host.root(),
              _ -> {
                throw new IOException("busy");
              });
      assertThatThrownBy(
              () -> new PoolRemounter(busy, entry).check(Instant.EPOCH.minusSeconds(3600)))
          .isInstanceOf(IOException.class);
      system.broken.add(entry.mountUnit().orElseThrow());
      assertThatThrownBy(() -> remounter.check(Instant.EPOCH)).isInstanceOf(IOException.class);
      system.broken.clear();
      remounter.check(Instant.EPOCH.plus(Duration.ofHours(1)));
      assertThat(pool).as("after a long outage").isEmptyDirectory();
      remounter.check(Instant.EPOCH.plusSeconds(60));

      for (int failure = 1; failure <= 4; failure++) {
        assertThat(marker().uuid()).isEqualTo(uuid);
        xfs.crash();
        new PoolRemounter(mounting, entry)
            .check(Instant.EPOCH.plus(Duration.ofHours(24 + failure)));
      }
      assertThat(pool).as("after four failures in a day").isEmptyDirectory();
    }
  }

  @Test
  void thePoolWithTheLastCopyOfASnapshotIsNotRemoved() throws Exception {
    HostPrerequisites.requireRoot();
    try (var xfs = MountedImage.create(Files.createDirectory(directory.resolve("x")), "xfs", 512)) {
      Path first = Files.createDirectory(xfs.directory().resolve("a"));
      pool = Files.createDirectory(xfs.directory().resolve("b"));
      setup(0, "--pool", first, "--pool", pool);
      try (MirrorNode node = startNode()) {
        var _ = node.createVolume(VolumeChange.Create.of("db", 2 << 20).withPools("a", "b"));
        var _ = node.createSnapshot("db@x");
        var _ = node.deleteVolume("db");
        await().atMost(TestTimeout.AFTER).until(() -> node.pools().volumes().isEmpty());

        setupWithoutChanges(0, "--remove-pool", "b", "--dry-run");
        setupWithoutChanges(4, "--remove-pool", "a", "--remove-pool", "b");
        setupWithoutChanges(2, "--remove-pool", "b", "--force");
        system.active.clear();
        setupWithoutChanges(4, "--remove-pool", "b");
        system.active.add(HostConfigFileGenerator.NODE_UNIT);
        checkRemovalFromACluster();

        var _ = node.deleteSnapshot("db@x");
        await().atMost(TestTimeout.AFTER).until(() -> node.pools().snapshots().isEmpty());
        setupWithoutChanges(0, "--remove-pool", "a", "--remove-pool", "b", "--dry-run");
      }
    }
  }

  /**
   * Checks the guard of {@code --remove}, which applies only in a cluster. The record of setup is
   * changed for that purpose, and restored afterwards.
   */
  private void checkRemovalFromACluster() throws IOException {
    SetupState state = SetupState.load(host).orElseThrow();
    joinCluster(state);

    assertThat(setup(4, "--remove")).contains("db@x", "--force");
    setupWithoutChanges(0, "--remove", "--force", "--dry-run");
    system.active.clear();
    setupWithoutChanges(4, "--remove");

    system.active.add(HostConfigFileGenerator.NODE_UNIT);
    state.save(host);
  }

  private void joinCluster(SetupState state) throws IOException {
    var self = new ClusterHost(state.settings().name(), "192.0.2.1", 1);
    var cluster =
        new ClusterDefinition(
            "lab", 1, false, List.of(self), Optional.empty(), new CertificateAuthority(""));
    new SetupState(state.settings().with(cluster), state.files(), state.units(), List.of())
        .save(host);
  }

  @Test
  void aForcedRemovalKeepsTheFilesOfSnapshots() throws IOException {
    setup(0, "--pool", pool);
    SetupState state = SetupState.load(host).orElseThrow();
    joinCluster(state);
    Path image = Files.writeString(pool.resolve("db@x.%s.img".formatted(new UUID(1, 2))), "data");
    system.active.clear();

    setupWithoutChanges(4, "--remove");
    setup(0, "--remove", "--force");

    assertThat(system.files()).isEmpty();
    assertThat(system.enabled).isEmpty();
    assertThat(image).hasContent("data");
  }

  @Test
  void theOwnerOfAnAdoptedDirectoryLosesAccess() throws IOException {
    HostPrerequisites.requireRoot();
    new PoolMarker(new UUID(1, 2), Optional.empty(), 1, false).write(pool);
    Files.setAttribute(pool, "unix:uid", 65534);

    setup(0, "--pool", pool);

    assertThat(Files.getAttribute(pool, "unix:uid")).isEqualTo(0);
  }

  @Test
  void aDirectoryThatAnotherUserCouldReplaceIsRefused() throws IOException {
    HostPrerequisites.requireRoot();
    Path parent = Files.createDirectory(directory.resolve("home"));
    Path below = Files.createDirectory(parent.resolve("pool"));

    Files.setAttribute(parent, "unix:mode", 0777);
    setupWithoutChanges(2, "--pool", below);
    Files.setAttribute(parent, "unix:mode", 0755);
    Files.setAttribute(parent, "unix:uid", 65534);
    setupWithoutChanges(2, "--pool", below);
    Files.setAttribute(parent, "unix:uid", 0);
    setup(0, "--pool", below);
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void anEndangeredDirectoryIsRefused(boolean cleaned) throws IOException {
    mountPoint = "/";
    setup(0, "--pool", pool);
    assertThat(PoolRisks.find(host)).isEmpty();
    if (cleaned) {
      host.write("/etc/tmpfiles.d/a.conf", "d %s - - - 30d".formatted(directory.toRealPath()));
    } else {
      Files.setAttribute(directory, "unix:mode", 0770);
    }
    Path added = Files.createDirectory(directory.resolve("new"));
    assertThat(setupWithoutChanges(2, "--pool", added))
        .contains(cleaned ? "tmpfiles" : "chmod go-w");
    assertThat(setupWithoutChanges(0, "--pool", pool)).contains(PoolRisks.find(host).getFirst());

    if (cleaned) {
      PoolRisks.checkUpgrade(host);
      assertThat(PoolRisks.excludeFromCleaning(host, true)).isPresent();
      assertThat(PoolRisks.excludeFromCleaning(host, false)).isPresent();
      assertThat(PoolRisks.excludeFromCleaning(host, false)).isEmpty();
      assertThat(PoolRisks.find(host)).isEmpty();
      host.write("/etc/tmpfiles.d/a.conf", "D " + directory.toRealPath());
    }
    assertThatThrownBy(() -> PoolRisks.checkUpgrade(host))
        .hasMessageContaining(cleaned ? "a.conf without that rule" : "chmod go-w");
  }

  @ParameterizedTest
  @ValueSource(strings = {"", "/my pool [1]"})
  void systemdTmpfilesRespectsTheExclusion(String cleaned) throws IOException {
    HostPrerequisites.requirePrograms("systemd-tmpfiles");
    Path base = Files.createDirectory(directory.resolve("cleaned")).toRealPath();
    Path own = Files.createDirectory(base.resolve("my pool [1]"));
    List<Path> files = List.of(own.resolve("member"), own.resolve(".marker"));
    Path rules = directory.resolve("rules.conf");
    for (String exclusion : List.of("", TmpfilesRules.exclusionOf(own))) {
      Files.createDirectories(own);
      for (Path file : files) {
        Files.writeString(file, "data");
      }
      Files.writeString(rules, exclusion + "d \"%s%s\" - - - 0\n".formatted(base, cleaned));
      HostSystem.local().run("systemd-tmpfiles", "--clean", rules.toString());
      assertThat(files).allMatch(file -> Files.exists(file) == !exclusion.isEmpty());
    }
  }

  @Test
  void recentXfsFeaturesAreDisabledAndDetected() throws IOException {
    assertThat(XfsFeatures.options("bigtime=0 nrext64=1\nftype=1, parent=1"))
        .containsExactly("-m", "bigtime=1", "-i", "nrext64=0", "-n", "parent=0");
    HostPrerequisites.requirePrograms("mkfs.xfs");
    Path image = directory.resolve("image");
    HostSystem.local().run("mkfs.xfs", "-i", "nrext64=1", "-d", "file,size=300m,name=" + image);
    assertThat(XfsFeatures.arePortable(image)).isFalse();
  }

  @Test
  void theMarkerIsNotWrittenThroughALink() throws IOException {
    Path other = Files.writeString(directory.resolve("other"), "data");
    Files.createSymbolicLink(pool.resolve(PoolMarker.FILE_NAME + ".new"), other);

    setupWithoutChanges(4, "--pool", pool);

    assertThat(other).hasContent("data");
  }

  @Test
  void aReplacementDoesNotLandBelowAnEmptyMountPoint() throws IOException {
    mountPoint = directory.toRealPath().toString();
    setup(0, "--pool", pool);
    Files.delete(pool.resolve(PoolMarker.FILE_NAME));
    system.active.clear();
    mountPoint = "/";
    setupWithoutChanges(2, "--replace-pool", pool, "--with", pool, "--force");
    mountPoint = directory.toRealPath().toString();
    setup(0, "--replace-pool", pool, "--with", pool, "--force");
  }

  @Test
  void onlyAReplacedDiskMustLeaveTheDirectoryOfAPool() throws IOException {
    var first = new UUID(1, 2);
    UUID second = PoolSuccession.successorOf(first, "/dev/sdb");
    UUID third = PoolSuccession.successorOf(second, "/dev/sdb");
    var mounter =
        new PoolMounter(
            host, new HostPools.Entry("p", third, pool.toString(), "/", Optional.empty(), 0));
    for (UUID found : List.of(first, second, third, new UUID(3, 4))) {
      new PoolMarker(found, Optional.empty(), 1, false).write(pool);
      assertThat(mounter.showsPredecessor()).isEqualTo(List.of(first, second).contains(found));
    }
  }

  @Test
  void anUnmountedPoolIsNeverMarkedAgain() throws IOException {
    setup(0, "--pool", pool);
    Files.delete(pool.resolve(PoolMarker.FILE_NAME));
    Files.deleteIfExists(pool.resolve(PoolReserve.FILE_NAME));

    setupWithoutChanges(0);
    setupWithoutChanges(4, "--pool", pool);
    assertThat(pool).isEmptyDirectory();
  }

  @Test
  void unsuitableDirectoriesAndValuesChangeNothing() throws IOException {
    setupWithoutChanges(2, "--pool", pool.resolve("missing"));
    setupWithoutChanges(2, "--pool", Files.createFile(directory.resolve("file")));
    setupWithoutChanges(2, "--pool", pool, "--overcommit", "0.5");
    setupWithoutChanges(2, "--pool", pool, "--overcommit", "NaN");
    setupWithoutChanges(2, "--pool", pool, "--replace-after", "soon");
    setupWithoutChanges(2, "--remove-pool", "a");
    setupWithoutChanges(4, "--pool", pool, "--pool", directory);
    fileSystem = "nfs4";
    setupWithoutChanges(2, "--pool", pool);
  }

  @Test
  void aCopyOfAPoolIsRefused() throws IOException {
    setup(0, "--pool", pool);
    Path copy = Files.createDirectory(directory.resolve("copy"));
    marker().write(copy);

    setupWithoutChanges(2, "--pool", copy);
  }

  @ParameterizedTest
  @ValueSource(strings = {"loop3", "nbd3", "sdx"})
  void aLogicalVolumeOnAnAttachedArrayIsRefused(String disk) throws IOException {
    String partition = "/sys/block/%1$s/%1$sp1".formatted(disk);
    host.write(partition + "/partition", "1\n");
    if (disk.startsWith("loop")) {
      host.write("/sys/block/loop3/loop/backing_file", "/run/mirrorctl/attach/vol/disk\n");
    } else if (disk.startsWith("sd")) {
      host.write("/sys/block/sdx/device/vendor", "MIRRORCT\n");
    }
    Files.createSymbolicLink(
        Files.createDirectories(host.path("/sys/dev/block/9:9/slaves")).resolve("below"),
        host.path(partition));

    setupWithoutChanges(2, "--pool", pool);
  }

  @Test
  void anInterruptedFormatIsRepeatedAndAFinishedOneIsNot() throws IOException {
    HostPrerequisites.requirePrograms("mkfs.xfs", "xfs_admin");
    Path image = directory.resolve("image");
    try (var file = new RandomAccessFile(image.toFile(), "rw")) {
      file.setLength(320 << 20);
    }
    var marker = new PoolMarker(new UUID(1, 2), Optional.empty(), 1, false);
    var interrupted =
        new HostSystem(
            host.root(),
            command -> {
              if (command.getFirst().equals("xfs_admin")) {
                throw new IOException("killed");
              }
              return run(command);
            });
    assertThatThrownBy(() -> new PoolDisk(interrupted, image).format(marker)).hasMessage("killed");
    var disk = new PoolDisk(new HostSystem(host.root(), PoolSetupTest::run), image);
    assertThat(disk.findPool()).isEmpty();

    disk.format(marker);
    assertThat(XfsFeatures.arePortable(image)).isTrue();

    assertThat(disk.findPool()).contains(marker.uuid());
    assertRefused(disk, marker);
    NodeRig.overwrite(image, 108, "theirs\0\0\0");
    assertThat(disk.findPool()).isEmpty();
    assertRefused(disk, marker);
  }

  @Test
  void anExistingPoolGetsAReserveUntilItIsRemoved() throws IOException {
    try (var xfs = MountedImage.create(directory, "xfs", 512)) {
      pool = xfs.directory();
      Path reserve = pool.resolve(PoolReserve.FILE_NAME);
      setup(0, "--pool", pool);
      Files.delete(reserve);
      assertThat(setup(0, "--dry-run")).contains(reserve.toString());
      assertThat(reserve).doesNotExist();
      setup(0);
      long capacity = pool.toFile().getTotalSpace();
      assertThat(Files.size(reserve)).isBetween(capacity / 100, capacity / 50);
      assertThat(setup(0)).doesNotContain(reserve.toString());

      setup(0, "--remove");
      assertThat(reserve).doesNotExist();
    }
  }

  @Tag("slow")
  @Test
  void aFullPoolGrowsWithItsDiskAndNoOtherFileSystemDoes() throws IOException {
    try (var xfs = MountedImage.create(directory, "xfs", 512)) {
      HostSystem real = HostSystem.local();
      String device = xfs.device().toString();
      String path = xfs.directory().toString();
      real.run("xfs_io", "-c", "label -s mirrorctl", path);
      UUID uuid = new PoolDisk(real, xfs.device()).findPool().orElseThrow();
      var disk = Optional.of(new HostPools.Disk(device, false));
      var entry = new HostPools.Entry("p", uuid, path, path, disk, 0);
      assertThat(grow(entry, false)).isEmpty();

      xfs.fill();
      real.run("truncate", "-s", "+100M", directory.resolve("image").toString());
      real.run("losetup", "--set-capacity", device);
      assertThat(grow(new HostPools.Entry("p", new UUID(1, 2), path, path, disk, 0), false))
          .isEmpty();
      assertThat(grow(new HostPools.Entry("p", uuid, path, path, Optional.empty(), 0), false))
          .isEmpty();
      assertThat(grow(entry, true)).containsExactly("grow");
      assertThat(xfs.directory().toFile().getUsableSpace()).isLessThan(1 << 20);

      assertThat(grow(entry, false)).containsExactly("grow");
      assertThat(xfs.directory().toFile().getUsableSpace()).isGreaterThan(80 << 20);
      assertThat(grow(entry, false)).isEmpty();
    }
  }

  @Tag("slow")
  @Test
  void theReserveCrossesNoLimit() throws IOException {
    try (var xfs = MountedImage.create(directory, "xfs", 512)) {
      pool = xfs.directory();
      Path reserve = pool.resolve(PoolReserve.FILE_NAME);
      UUID uuid =
          PoolMarker.adopt(pool, Optional.empty(), OptionalDouble.empty(), Env.system()).uuid();
      var files = DirectoryPool.standalone(pool, uuid, Env.system());
      String member = files.location(new MemberFileName("v", uuid, 1, false));
      HostSystem real = HostSystem.local();
      long limit = files.status().space().promiseLimitBytes();
      real.run("truncate", "-s", Long.toString(limit - (1 << 20)), member);
      real.run("fallocate", "-l", "50M", member);
      assertThat(PoolReserve.needsRestoring(pool, uuid)).isFalse();
      real.run("truncate", "-s", "-8M", member);
      assertThat(PoolReserve.needsRestoring(pool, uuid)).isTrue();

      real.run("truncate", "-s", "50M", member);
      for (double share : List.of(PoolSpace.WARNING_SHARE, PoolSpace.LIMIT_SHARE)) {
        PoolSpace space = files.status().space();
        long bytes = (long) (space.capacityBytes() * share) - space.usedBytes() - (1 << 20);
        real.run(
            "fallocate", "-l", Long.toString(bytes), pool.resolve("foreign" + share).toString());
        PoolReserve.restore(pool, uuid);
        assertThat(reserve).doesNotExist();
      }
    }
  }

  @Test
  void aFileSystemWithoutFallocateGetsNoReserve() throws IOException {
    try (var disk = MountedImage.create(directory, "ext4", 512)) {
      disk.unmount();
      HostSystem.local()
          .run("mkfs.ext4", "-qF", "-O", "^extent,^64bit,^has_journal", disk.device().toString());
      disk.mount();
      pool = disk.directory();
      assertThat(setup(0, "--pool", pool)).doesNotContain(PoolReserve.FILE_NAME);
      assertThat(PoolReserve.needsRestoring(pool, marker().uuid())).isTrue();
      assertThat(pool.resolve(PoolReserve.FILE_NAME)).doesNotExist();
    }
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void theTrimTimerRemainsOnlyForAttachments(boolean attached) {
    setup(0);
    if (attached) {
      system.active.add("mirrorctl-attachments.service");
    }
    setup(0, "--remove");
    assertThat(system.commands)
        .filteredOn(command -> command.startsWith("stop mirrorctl-trim.timer"))
        .hasSize(attached ? 0 : 1);
  }

  /** Returns the actions of the steps, and the notes. */
  private static List<String> grow(HostPools.Entry pool, boolean dryRun) {
    List<String> output = new ArrayList<>();
    new PoolPreparer(HostSystem.local(), dryRun, step -> output.add(step.action()))
        .grow(pool, output::add);
    return output;
  }

  private static String run(List<String> command) throws IOException {
    return command.contains("udevadm") ? "" : HostSystem.local().programs().run(command);
  }

  private static void assertRefused(PoolDisk disk, PoolMarker marker) {
    assertThatThrownBy(() -> disk.format(marker))
        .isInstanceOfSatisfying(
            CommandException.class, e -> assertThat(e.code()).isEqualTo(ExitCode.PROTECTED));
  }
}
