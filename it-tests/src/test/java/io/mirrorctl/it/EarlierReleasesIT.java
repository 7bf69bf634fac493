package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.FreePorts;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.iscsi.PlainInitiator;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.targets.IscsiTargetMultipathMode;
import io.mirrorctl.node.targets.TargetChangeRequest;
import io.mirrorctl.node.targets.TestInitiators;
import java.io.IOException;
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

/**
 * Tests that nodes of the latest release and of this build take over arrays from each other,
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
  void nodesOfBothReleasesShareAnArrayAndTakeOverFromEachOther() throws Exception {
    ReleasedProgram old = ReleasedProgram.of(ReleasedProgram.LATEST);
    Files.createDirectory(directory.resolve("state"));
    ChecksumArrays.create(directory, "--cluster=c");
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
      ClusterNodes.awaitInSync(back);
      assertThat(ChecksumArrays.checkAndRepair(back).leavesFaults()).isFalse();
      for (NodeProcess node : List.of(back, two)) {
        ClusterNodes.awaitInSync(node);
        assertThat(node.terminate()).as(node.log()).isZero();
      }
    }
    MemberFiles.assertEqualAndClean(disks);
  }

  @Test
  void headsOfBothReleasesKeepEachOthersReservations() throws Exception {
    ReleasedProgram old = ReleasedProgram.of(ReleasedProgram.LATEST);
    Files.createDirectory(directory.resolve("state"));
    MemberFiles.createShared(16 << 20, disks.get(0), disks.get(1));
    var oldPortal = new Endpoint.Tcp("127.0.0.1", FreePorts.next());
    var newPortal = new Endpoint.Tcp("127.0.0.1", FreePorts.next());
    try (EmbeddedZooKeeper zookeeper = SharedArrayNodes.zookeeper(directory.resolve("zk"))) {
      NodeProcess released = startHead(old, "n1", zookeeper, oldPortal);
      NodeProcess current = startHead(null, "n2", zookeeper, newPortal);
      String target = PlainInitiator.TARGET;
      Optional<IscsiTargetMultipathMode> mode =
          Optional.of(IscsiTargetMultipathMode.ACTIVE_STANDBY);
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
        // Each head has to yield to a change that the other head makes.
        register(newPortal, 8);
        assertThat(owner.keys()).containsExactlyInAnyOrder(7L, 8L);
      }

      released.kill();
      awaitBlock(newPortal, 'x');
      // The earlier release could not load the target again if it had a generated secret.
      var generate = new NodeRequest.ChapSecret(target, TargetChangeRequest.ANY, true);
      assertThatThrownBy(() -> ClusterNodes.ask(current, generate))
          .hasMessageContaining("cannot read it: n1");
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
}
