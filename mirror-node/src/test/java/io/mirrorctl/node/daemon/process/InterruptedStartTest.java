package io.mirrorctl.node.daemon.process;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.NewFiles;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.iscsi.ShiftedClock;
import io.mirrorctl.nbd.server.NbdExports;
import io.mirrorctl.nbd.server.NbdServer;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.cluster.ClusterConfig;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.OptionalLong;
import java.util.Set;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BooleanSupplier;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests a node that the other nodes eject while it starts, as they do with a node that has stalled.
 */
class InterruptedStartTest {
  private static final int MAX_EJECTIONS = 2;
  private static final int WRITE_BYTES = 4096;
  private static final int BLOCK = 512;
  private static final int OLD = 5;
  private static final int NEW = 7;

  @TempDir private Path directory;
  private final AtomicInteger ejections = new AtomicInteger();

  private static NodeConfig config(EmbeddedZooKeeper zookeeper, String name) {
    return NodeConfig.of(ClusterConfig.of("c", name, zookeeper.connectString()).withoutFencing());
  }

  private static NodeConfig config(EmbeddedZooKeeper zookeeper, String name, String arbiter) {
    return NodeConfig.of(
        ClusterConfig.of("c", name, zookeeper.connectString())
            .withoutFencing()
            .withArbiter(arbiter));
  }

  private static boolean isUp(NodeDaemon by, String node) throws IOException {
    return by.execute(new NodeRequest.Members()).nodes().stream()
        .anyMatch(member -> member.name().equals(node) && member.state().equals("up"));
  }

  /** Tries to eject the node. Called periodically while the node starts. */
  private boolean eject(NodeDaemon by, String node) {
    try {
      if (ejections.get() < MAX_EJECTIONS && isUp(by, node)) {
        var _ = by.execute(new NodeRequest.Eject(node, false));
        ejections.incrementAndGet();
      }
    } catch (CommandException e) {
      // The node has dropped out of the cluster since it was last seen.
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
    return false;
  }

  @Test
  void retriesUntilTheNodeHasJoinedAndStartedItsArrays() throws Exception {
    List<Path> disks = List.of(directory.resolve("a"), directory.resolve("b"));
    new NewFiles(disks, 8 << 20, 64 << 10)
        .make("c:vol", BitmapKind.CLUSTERED, "c", 4, Env.system());
    var vol = NodeRequest.Assemble.of("vol", disks.stream().map(Path::toString).toList());
    try (var zookeeper =
            EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory.resolve("zk")));
        NodeDaemon survivor = NodeDaemon.start(config(zookeeper, "stays"), Env.system());
        NodeDaemon joiner =
            NodeDaemon.start(
                config(zookeeper, "starts").withArrays(vol),
                Env.system(),
                () -> eject(survivor, "starts"))) {
      assertThat(ejections).hasValue(MAX_EJECTIONS);
      assertThat(joiner.execute(new NodeRequest.Members()).nodes()).hasSize(2);
      assertThat(joiner.execute(new NodeRequest.Detail("vol")).members()).hasSize(2);
    }
  }

  private NodeRequest.Assemble array() throws IOException {
    Path last = directory.resolve("b");
    return array("vol", directory.resolve("a"), last, last.toString());
  }

  @Test
  void failsWhenItIsStillEjectedAfterAMinute() throws Exception {
    var clock = new ShiftedClock();
    try (var zookeeper =
            EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory.resolve("zk")));
        NodeDaemon survivor = NodeDaemon.start(config(zookeeper, "stays"), Env.system())) {
      NodeConfig joiner = config(zookeeper, "starts").withArrays(array());
      BooleanSupplier duringStart =
          () -> {
            boolean mayTryAgain = ejections.get() < MAX_EJECTIONS;
            boolean cancelled = eject(survivor, "starts");
            if (mayTryAgain && ejections.get() == MAX_EJECTIONS) {
              clock.forward(Duration.ofMinutes(1));
            }
            return cancelled;
          };
      assertThatThrownBy(() -> NodeDaemon.start(joiner, clock.env(), duringStart).close())
          .isInstanceOf(IOException.class)
          .hasMessageContainingAll("an operator asked for it", "has stopped, so start it again")
          .hasMessageNotContainingAny("come back", "trying to rejoin");
      assertThat(ejections).hasValue(MAX_EJECTIONS);
    }
  }

  /**
   * Reports the other node as unreachable and waits until it is out of the cluster. Returns false
   * if it was not up.
   */
  private static boolean reportUnreachable(NodeDaemon by, String node) {
    try {
      if (!isUp(by, node)) {
        return false;
      }
      var _ = by.execute(new NodeRequest.Unreachable(node));
      await()
          .atMost(TestTimeout.AFTER)
          .until(() -> by.execute(new NodeRequest.Members()).nodes().size() == 1);
      return true;
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  @Test
  void failsWhenAnArbitrationGoesAgainstIt() throws Exception {
    var reported = new AtomicBoolean();
    try (var zookeeper =
            EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory.resolve("zk")));
        NodeDaemon survivor =
            NodeDaemon.start(config(zookeeper, "stays", "exit 0"), Env.system())) {
      NodeConfig joiner = config(zookeeper, "starts", "exit 1").withArrays(array());
      BooleanSupplier duringStart =
          () -> {
            if (!reported.get()) {
              reported.set(reportUnreachable(survivor, "starts"));
            }
            return false;
          };
      assertThatThrownBy(() -> NodeDaemon.start(joiner, Env.system(), duringStart).close())
          .hasMessageContaining("this node lost the arbitration");
      assertThat(reported).isTrue();
    }
  }

  private NodeRequest.Assemble array(String name, Path first, Path second, String disk)
      throws IOException {
    new NewFiles(List.of(first, second), 8 << 20, 64 << 10)
        .make("c:" + name, BitmapKind.CLUSTERED, "c", 4, Env.system());
    return NodeRequest.Assemble.of(name, List.of(first.toString(), disk));
  }

  private static void write(NodeDaemon node, int value) throws IOException {
    try (BlockDevice device = node.device("vol")) {
      device.write(0, ByteBuffer.wrap(block(WRITE_BYTES, value)), WriteOption.NONE);
      device.flush();
    }
  }

  /** Counts the blocks of a disk that are filled with the given value. */
  private static long count(Path disk, int value) throws IOException {
    byte[] all = Files.readAllBytes(disk);
    byte[] block = block(BLOCK, value);
    return IntStream.range(0, all.length / BLOCK)
        .filter(i -> Arrays.equals(all, i * BLOCK, (i + 1) * BLOCK, block, 0, BLOCK))
        .count();
  }

  private static byte[] block(int length, int value) {
    byte[] block = new byte[length];
    Arrays.fill(block, (byte) value);
    return block;
  }

  private static void awaitInSync(NodeDaemon node) throws IOException {
    var _ =
        node.execute(
            new NodeRequest.Wait(
                "vol",
                NodeRequest.Wait.Until.IN_SYNC,
                OptionalLong.of(TestTimeout.AFTER.toMillis())));
  }

  /** A disk whose next write of old data blocks until the test releases it. */
  private static final class BlockingDisk extends ForwardingDevice {
    private final AtomicBoolean armed = new AtomicBoolean();
    private volatile boolean used;
    private final CountDownLatch reached = new CountDownLatch(1);
    private final CountDownLatch release = new CountDownLatch(1);

    BlockingDisk(BlockDevice disk) {
      super(disk);
    }

    @Override
    public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
      used |= armed.get();
      if (from.get(from.position()) == OLD
          && from.get(from.position() + BLOCK - 1) == OLD
          && armed.compareAndSet(true, false)) {
        reached.countDown();
        Uninterruptibles.awaitUninterruptibly(release);
      }
      super.write(offset, from, options);
    }
  }

  /** When it is ejected, the node is using an array and is copying data to one of its disks. */
  @Tag("slow")
  @Test
  void repairsTheLateWritesFromBeforeItsRestart() throws Exception {
    Path copy = directory.resolve("b");
    Path socket = directory.resolve("socket");
    var vol = array("vol", directory.resolve("a"), copy, "nbd+unix:///b?socket=" + socket);
    Path last = directory.resolve("d");
    var other = array("other", directory.resolve("c"), last, last.toString());
    var exports = new NbdExports();
    try (var disk = new BlockingDisk(FileDevice.open(copy, new DeviceAccess.Exclusive()));
        var _ = NbdServer.start(NbdServerConfig.on(new Endpoint.Unix(socket)), exports);
        var zookeeper =
            EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory.resolve("zk")));
        NodeDaemon survivor = NodeDaemon.start(config(zookeeper, "stays"), Env.system())) {
      exports.add("b", disk, "");
      var _ = survivor.execute(vol);
      var _ = survivor.execute(new NodeRequest.Fail("vol", vol.disks().getLast()));
      write(survivor, OLD);
      var _ = survivor.execute(NodeRequest.Sync.pausing("vol"));
      var _ = survivor.execute(new NodeRequest.Remove("vol", vol.disks().getLast()));
      var _ = survivor.execute(new NodeRequest.ReAdd("vol", vol.disks().getLast()));
      var _ = survivor.execute(new NodeRequest.Stop("vol"));
      disk.armed.set(true);
      BooleanSupplier duringStart =
          () -> {
            try {
              if (disk.used && disk.release.getCount() > 0) {
                Uninterruptibles.awaitUninterruptibly(disk.reached);
                var _ = survivor.execute(new NodeRequest.Eject("starts", false));
                var _ = survivor.execute(vol);
                awaitInSync(survivor);
                write(survivor, NEW);
                disk.release.countDown();
              }
              return false;
            } catch (IOException e) {
              throw new UncheckedIOException(e);
            }
          };
      try (NodeDaemon joiner =
          NodeDaemon.start(
              config(zookeeper, "starts").withArrays(vol, other).withDiskTimeout(Duration.ZERO),
              Env.system(),
              duringStart)) {
        assertThat(disk.release.getCount()).as("held writes").isZero();
        awaitInSync(joiner);
        assertThat(count(copy, NEW)).isEqualTo(count(directory.resolve("a"), NEW));
      }
    }
  }
}
