package io.mirrorctl.it;

import static io.mirrorctl.it.ReleasedProgram.FIRST;
import static io.mirrorctl.it.ReleasedProgram.FOURTH;
import static io.mirrorctl.it.ReleasedProgram.SECOND;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.FreePorts;
import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockExtension;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.iscsi.PlainInitiator;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.targets.IscsiTargetMultipathMode;
import io.mirrorctl.node.targets.TargetChangeRequest;
import io.mirrorctl.node.targets.TestInitiators;
import io.mirrorctl.tiers.RepetitionsAfter;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * Tests that nodes of earlier releases and of this release take over arrays from each other,
 * including arrays that are in use.
 */
@Tag("slow")
@Timeout(value = 4 * TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class EarlierReleasesIT {
  private static final long REGION_BYTES = 1 << 20;

  @TempDir Path directory;
  private final List<NodeProcess> running = new ArrayList<>();
  private List<Path> disks;
  private int started;

  @BeforeEach
  void name() {
    disks = List.of(directory.resolve("a"), directory.resolve("b"));
  }

  @AfterEach
  void stop() {
    running.reversed().forEach(NodeProcess::close);
  }

  /** Starts a node with the state that earlier nodes of the same name left behind. */
  private NodeProcess start(ReleasedProgram program, String name, Object... more) {
    List<Object> arguments = new ArrayList<>(List.of("node", "--name", name));
    arguments.addAll(List.of("--socket", directory.resolve(name + ".sock")));
    arguments.addAll(List.of("--nbd", "unix:" + directory.resolve(name + ".nbd")));
    arguments.addAll(Arrays.asList(more));
    List<String> command =
        new ArrayList<>(List.of("env", "XDG_STATE_HOME=" + directory.resolve("state")));
    command.addAll(
        program == null ? currentCommand(arguments) : program.command(arguments.toArray()));
    started++;
    NodeProcess node = NodeProcess.ofCommand(directory.resolve(name + started + ".log"), command);
    running.add(node);
    return node;
  }

  private static List<String> currentCommand(List<Object> arguments) {
    List<String> command = new ArrayList<>(Jvm.mirrorctl());
    arguments.forEach(argument -> command.add(argument.toString()));
    return command;
  }

  private SequenceNumberWriter write(NodeProcess node, long start) throws IOException {
    ClusterNodes.awaitExport(node);
    SequenceNumberWriter writer = SequenceNumberWriter.start(ClusterNodes.connect(node), start);
    ClusterNodes.eventually("it writes", () -> writer.count() > 2 * SequenceNumberWriter.BLOCKS);
    return writer;
  }

  private static void check(NodeProcess node, SequenceNumberWriter... writers) throws IOException {
    ClusterNodes.awaitExport(node);
    try (NbdDevice reader = ClusterNodes.connect(node)) {
      for (SequenceNumberWriter writer : writers) {
        writer.check(reader);
      }
    }
  }

  @Test
  void anOldNodePreservesTheSuperblocksThatANewNodeMigrated() throws Exception {
    ReleasedProgram old = ReleasedProgram.of(ReleasedProgram.THIRD);
    Files.createDirectory(directory.resolve("state"));
    Tool.of("truncate", "-s", "16M", disks.get(0), disks.get(1)).run();
    Tool.of(old.command("create", "m", disks.get(0), disks.get(1), "--cluster=c", "--assume-clean"))
        .run();
    long seconds = superblock(disks.getFirst()).ctimeInstant().getEpochSecond();
    try (EmbeddedZooKeeper zookeeper = SharedArrayNodes.zookeeper(directory.resolve("zk"))) {
      Object[] common = {
        "--cluster=c",
        "--zookeeper",
        zookeeper.connectString(),
        "--assemble",
        MemberFiles.assemble("m", disks)
      };
      NodeProcess one = start(old, "n1", common);
      ClusterNodes.awaitExport(one);
      NodeProcess two = start(null, "n2", common);
      ClusterNodes.awaitExport(two);
      MemberFiles.mirrorctl("grow", "m", "--size=8M", "--force", "--socket", two.ready().socket())
          .run();
      assertThat(two.terminate()).as(two.log()).isZero();
      Tool.of(old.command("grow", "m", "--members=3", "--socket", one.ready().socket())).run();
      assertThat(one.terminate()).as(one.log()).isZero();
    }
    for (Path disk : disks) {
      Superblock written = superblock(disk);
      assertThat(written.raidDisks()).isEqualTo(3);
      assertThat(written.ctime()).isEqualTo(seconds);
      assertThat(SuperblockExtension.of(written)).isPresent();
    }
  }

  @Test
  void anOldReleaseRefusesTheMembersUntilARollbackIsComplete() throws Exception {
    ReleasedProgram old = ReleasedProgram.of(ReleasedProgram.FIFTH);
    Files.createDirectory(directory.resolve("state"));
    Tool.of("truncate", "-s", "16M", disks.get(0), disks.get(1)).run();
    Tool.of(old.command("create", "m", disks.get(0), disks.get(1), "--assume-clean")).run();
    try (LocalMirror mirror = LocalMirror.assemble(disks.get(0), disks.get(1))) {
      assertThat(mirror.array().incomplete().isSet()).isFalse();
      mirror.array().incomplete().set();
      mirror.maintenanceDevice().write(0, ByteBuffer.allocate(512).put(0, (byte) 7));
    }
    Superblock flagged = superblock(disks.getFirst());
    NodeProcess node = start(old, "n1");
    Tool assemble =
        Tool.of(
            old.command(
                "assemble",
                "m",
                disks.get(0),
                disks.get(1),
                "--run",
                "--force",
                "--socket",
                node.ready().socket()));
    Tool.Output refused = assemble.runUnchecked();
    assertThat(refused.status()).isNotZero();
    assertThat(refused.err()).contains("0x40000000");
    assertThat(superblock(disks.getFirst())).isEqualTo(flagged);

    try (LocalMirror mirror = LocalMirror.assemble(disks.get(0), disks.get(1))) {
      mirror.array().incomplete().clear();
    }
    assemble.run();
    try (NbdDevice reader = ClusterNodes.connect(node)) {
      ByteBuffer data = ByteBuffer.allocate(512);
      reader.read(0, data);
      assertThat(data.get(0)).isEqualTo((byte) 7);
    }
  }

  private static Superblock superblock(Path disk) throws IOException {
    try (FileDevice device = FileDevice.open(disk, new DeviceAccess.Exclusive())) {
      return MemberMetadata.readSuperblock(device).examinable().orElseThrow();
    }
  }

  @RepetitionsAfter(1)
  @ParameterizedTest
  @ValueSource(strings = {FIRST, SECOND, FOURTH})
  void anArrayMovesToANewNodeAndBack(String release) throws Exception {
    ReleasedProgram old = ReleasedProgram.of(release);
    Files.createDirectory(directory.resolve("state"));
    for (Path disk : disks) {
      Tool.of("truncate", "-s", "16M", disk).run();
    }
    Tool.of(old.command("create", "m", disks.get(0), disks.get(1), "--assume-clean")).run();
    String assemble = MemberFiles.assemble("m", disks);

    NodeProcess node = start(old, "n1", "--assemble", assemble);
    SequenceNumberWriter first = write(node, 0);
    node.kill();
    node = start(null, "n1", "--assemble", assemble);
    check(node, first);
    SequenceNumberWriter second = write(node, REGION_BYTES);
    Path config = directory.resolve("n1.yaml");
    Files.writeString(
        config, MemberFiles.mirrorctl("config", "--socket", node.ready().socket()).run().out());
    node.kill();
    node = start(old, "n1", "--config", config);
    check(node, first, second);
    SequenceNumberWriter third = write(node, 2 * REGION_BYTES);
    assertThat(third.stop()).isEmpty();
    ClusterNodes.awaitInSync(node);
    assertThat(node.terminate()).as(node.log()).isZero();
    node = start(null, "n1", "--config", config);
    check(node, first, second, third);
    assertThat(node.terminate()).as(node.log()).isZero();
    MemberFiles.assertEqualAndClean(disks);
  }

  @RepetitionsAfter(1)
  @ParameterizedTest
  @ValueSource(strings = {FOURTH, FIRST, SECOND})
  void nodesOfBothReleasesShareAnArrayAndTakeOverFromEachOther(String release) throws Exception {
    ReleasedProgram old = ReleasedProgram.of(release);
    Files.createDirectory(directory.resolve("state"));
    MemberFiles.createShared(16 << 20, disks.get(0), disks.get(1));
    try (EmbeddedZooKeeper zookeeper = SharedArrayNodes.zookeeper(directory.resolve("zk"))) {
      Object[] common = {
        "--cluster", "c", "--zookeeper", zookeeper.connectString(),
        "--session-timeout", "8s", "--assemble", MemberFiles.assemble("m", disks)
      };
      NodeProcess one = start(old, "n1", common);
      NodeProcess two = start(null, "n2", common);
      SequenceNumberWriter first = write(one, 0);
      SequenceNumberWriter second = write(two, REGION_BYTES);
      two.kill();
      ClusterNodes.eventually(
          "takeover", () -> ClusterNodes.slots(one).equals(List.of("n1 active")));
      assertThat(first.stop()).isEmpty();
      check(one, first, second);
      two = start(null, "n2", common);
      SequenceNumberWriter third = write(one, 2 * REGION_BYTES);
      one.kill();
      NodeProcess survivor = two;
      ClusterNodes.eventually(
          "takeover", () -> ClusterNodes.slots(survivor).equals(List.of("n2 active")));
      check(two, first, second, third);
      NodeProcess back = start(old, "n1", common);
      check(back, first, second, third);
      for (NodeProcess node : List.of(back, two)) {
        ClusterNodes.awaitInSync(node);
        assertThat(node.terminate()).as(node.log()).isZero();
      }
    }
    MemberFiles.assertEqualAndClean(disks);
  }

  @RepetitionsAfter(1)
  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void headsOfBothReleasesKeepEachOthersReservations(boolean multiHead) throws Exception {
    ReleasedProgram old = ReleasedProgram.of(SECOND);
    Files.createDirectory(directory.resolve("state"));
    MemberFiles.createShared(16 << 20, disks.get(0), disks.get(1));
    var oldPortal = new Endpoint.Tcp("127.0.0.1", FreePorts.next());
    var newPortal = new Endpoint.Tcp("127.0.0.1", FreePorts.next());
    try (EmbeddedZooKeeper zookeeper = SharedArrayNodes.zookeeper(directory.resolve("zk"))) {
      NodeProcess released = startHead(old, "n1", zookeeper, oldPortal);
      NodeProcess current = startHead(null, "n2", zookeeper, newPortal);
      String target = PlainInitiator.TARGET;
      Optional<IscsiTargetMultipathMode> mode =
          Optional.of(IscsiTargetMultipathMode.ACTIVE_STANDBY).filter(_ -> multiHead);
      for (TargetChangeRequest change :
          List.of(
              new TargetChangeRequest.Create(target, mode),
              new TargetChangeRequest.Map(target, "m"),
              TestInitiators.allowAny(target))) {
        var _ = ClusterNodes.ask(released, new NodeRequest.ChangeTarget(change));
      }
      try (PlainInitiator owner = PlainInitiator.loginWithRetries(oldPortal)) {
        owner.reserve(7);
        owner.write(0, 'x');
        if (multiHead) { // Each head has to yield to a change that the other head makes.
          register(newPortal, 8);
          assertThat(owner.keys()).containsExactlyInAnyOrder(7L, 8L);
        }
      }

      released.kill();
      awaitBlock(newPortal, 'x');
      // The earlier release could not load the target again if it had a generated secret.
      var generate = new NodeRequest.ChapSecret(target, TargetChangeRequest.ANY, true);
      assertThatThrownBy(() -> ClusterNodes.ask(current, generate))
          .hasMessageContaining("cannot read it: n1");
      if (!multiHead) {
        register(newPortal, 8);
      }
      released = startHead(old, "n1", zookeeper, oldPortal);
      assertThat(current.terminate()).as(current.log()).isZero();

      awaitBlock(oldPortal, 'x');
      try (PlainInitiator owner = PlainInitiator.loginWithRetries(oldPortal)) {
        assertThat(owner.keys()).containsExactlyInAnyOrder(7L, 8L);
        assertThat(owner.holder()).containsExactly(7L);
      }
      assertThat(released.terminate()).as(released.log()).isZero();
    }
  }

  private NodeProcess startHead(
      ReleasedProgram program, String name, EmbeddedZooKeeper zookeeper, Endpoint portal) {
    Object[] options = {
      "--cluster", "c", "--zookeeper", zookeeper.connectString(),
      "--session-timeout", "9s", "--assemble", MemberFiles.assemble("m", disks),
      "--iscsi", portal
    };
    return start(program, name, options);
  }

  /** Registers a second initiator port, which sees the first port's reservation. */
  private static void register(Endpoint portal, long key) throws IOException {
    try (PlainInitiator other = PlainInitiator.login(portal, 2)) {
      assertThat(other.holder()).containsExactly(7L);
      other.register(key);
    }
  }

  private static void awaitBlock(Endpoint portal, int content) {
    ClusterNodes.eventually(
        "the LUN at " + portal,
        () -> {
          try (PlainInitiator reader = PlainInitiator.login(portal, 3)) {
            return reader.read(0) == content;
          }
        });
  }

  @Test
  void aReleasedNodeUsesAnArrayWithChecksumsAndInvalidatesThem() throws Exception {
    ReleasedProgram old = ReleasedProgram.of(SECOND);
    ChecksumArrays.create(directory);
    String assemble = MemberFiles.assemble("m", disks);
    NodeProcess node = start(null, "n1", "--assemble", assemble);
    ChecksumArrays.write(node, 0, 'x');
    ChecksumArrays.awaitChecksums(node);
    assertThat(node.terminate()).as(node.log()).isZero();

    node = start(old, "n1", "--assemble", assemble);
    ChecksumArrays.assertFilledWith(node, 0, 'x');
    ChecksumArrays.write(node, 0, 'y');
    Path socket = node.ready().socket();
    Tool.Output grow =
        MemberFiles.mirrorctl("grow", "m", "--checksums", "on", "--socket", socket).runUnchecked();
    assertThat(grow.status()).isEqualTo(2);
    assertThat(grow.err()).contains("runs an older release");
    assertThat(MemberFiles.mirrorctl("check", "m", "--mend", "--socket", socket).run().err())
        .contains("it has only compared");
    assertThat(node.terminate()).as(node.log()).isZero();

    ChecksumArrays.assertRecomputed(directory, disks, 'y');
  }

  @Test
  void aReleasedNodeIsRejectedWhileAnotherNodeMaintainsChecksums() throws Exception {
    ReleasedProgram old = ReleasedProgram.of(SECOND);
    ChecksumArrays.create(directory, "--cluster", "c");
    try (EmbeddedZooKeeper zookeeper = SharedArrayNodes.zookeeper(directory.resolve("zk"))) {
      Object[] common = {"--cluster", "c", "--zookeeper", zookeeper.connectString()};
      NodeProcess current = start(null, "n1", common);
      NodeProcess released = start(old, "n2", common);
      assertThat(assemble(current).status()).isZero();
      ChecksumArrays.awaitChecksums(current);

      Tool.Output refused = assemble(released);
      assertThat(refused.status()).isEqualTo(1);
      assertThat(refused.err()).contains("checksums is");

      ClusterNodes.ask(current, new NodeRequest.Stop("m"));
      assertThat(assemble(released).status()).isZero();
      ChecksumArrays.write(released, 0, 'y');
      assertThat(assemble(current).status()).isZero();
      assertThat(ClusterNodes.detail(current).checksums()).isEmpty();

      ClusterNodes.ask(current, new NodeRequest.Stop("m"));
      ClusterNodes.awaitInSync(released);
      assertThat(released.terminate()).as(released.log()).isZero();
      assertThat(assemble(current).out()).contains("checksums are being recomputed");
      ChecksumArrays.awaitChecksums(current);
      assertThat(ChecksumArrays.checkAndRepair(current).mismatches()).isEmpty();
      ChecksumArrays.assertFilledWith(current, 0, 'y');
      assertThat(current.terminate()).as(current.log()).isZero();
    }
  }

  @Test
  void checksumsOfTheThirdReleaseStayValidAndItsNodesRunBesideNewOnes() throws Exception {
    ReleasedProgram old = ReleasedProgram.of(ReleasedProgram.THIRD);
    ChecksumArrays.create(directory, "--cluster", "c", "--size", "12M");
    try (EmbeddedZooKeeper zookeeper = SharedArrayNodes.zookeeper(directory.resolve("zk"))) {
      Object[] common = {"--cluster", "c", "--zookeeper", zookeeper.connectString()};
      NodeProcess released = start(old, "n1", common);
      NodeProcess current = start(null, "n2", common);
      assertThat(assemble(released).status()).isZero();
      ChecksumArrays.awaitChecksums(released);
      assertThat(assemble(current).status()).isZero();

      MemberFiles.corrupt(disks.get(0), 0); // The read goes to one of the two disks.
      MemberFiles.corrupt(disks.get(1), 8192);
      ChecksumArrays.assertFilledWith(current, 0, '\0');
      assertThat(ChecksumArrays.checkAndRepair(current).mendedBytes()).isEqualTo(4096);

      ChecksumArrays.write(released, 0, 'x');
      ChecksumArrays.write(current, 8 << 20, 'y');
      ChecksumArrays.assertFilledWith(current, 0, 'x');
      assertThat(ChecksumArrays.checkAndRepair(current).mismatches()).isEmpty();
      assertThat(ChecksumArrays.checkAndRepair(released).mismatches()).isEmpty();

      Tool grow =
          MemberFiles.mirrorctl("grow", "m", "--size", "max", "--socket", current.ready().socket());
      assertThat(grow.runUnchecked().err()).contains("earlier release", "stop the array there");
      ClusterNodes.ask(released, new NodeRequest.Stop("m"));
      grow.run();
      ClusterNodes.awaitInSync(current);
      assertThat(assemble(released).status()).isZero();
      assertThat(ClusterNodes.detail(released).checksums()).isPresent();
      assertThat(ChecksumArrays.checkAndRepair(released).mismatches()).isEmpty();
      ChecksumArrays.assertFilledWith(released, 8 << 20, 'y');
      assertThat(released.terminate()).as(released.log()).isZero();
      assertThat(current.terminate()).as(current.log()).isZero();
    }
  }

  private Tool.Output assemble(NodeProcess node) {
    return MemberFiles.mirrorctl(
            "assemble", "m", disks.get(0), disks.get(1), "--socket", node.ready().socket())
        .runUnchecked();
  }
}
