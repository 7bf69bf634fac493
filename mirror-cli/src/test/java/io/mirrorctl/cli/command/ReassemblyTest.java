package io.mirrorctl.cli.command;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import org.awaitility.Awaitility;
import org.awaitility.core.ConditionFactory;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests the automatic reassembly of an array after a node has halted and the other nodes have
 * continued.
 */
@Tag("slow")
class ReassemblyTest {
  @TempDir Path directory;
  private EmbeddedZooKeeper zookeeper;
  private CommandRig survivor;
  private CommandRig rejoiningNode;
  private Path a;
  private Path b;

  @BeforeEach
  void start() throws IOException, InterruptedException, StoreException {
    zookeeper =
        EmbeddedZooKeeper.start(
            EmbeddedZooKeeper.Options.in(directory.resolve("zk")).withTick(Duration.ofSeconds(1)));
    survivor = CommandRig.start(zookeeper, directory, "stays");
    rejoiningNode = CommandRig.start(zookeeper, directory, "returns");
    List<Path> disks = CommandRig.disks(directory, BitmapKind.CLUSTERED, "a", "b");
    a = disks.get(0);
    b = disks.get(1);
    survivor.succeed("assemble", "m", a, b);
    rejoiningNode.succeed("assemble", "m", a, b);
  }

  @AfterEach
  void stop() throws IOException {
    try (var _ = zookeeper;
        var _ = survivor;
        var _ = rejoiningNode) {
      // The resources are closed in reverse order.
    }
  }

  private static ConditionFactory eventually() {
    return Awaitility.await().atMost(TestTimeout.AFTER);
  }

  /** Ejects the node while it has no path to disk A and disk B is marked faulty. */
  private Path cutOffFromTheOnlyDiskInUse() throws IOException {
    survivor.succeed("fail", "m", b);
    Path hidden = a.resolveSibling("away");
    Files.move(a, hidden);
    survivor.succeed("eject", "returns");
    eventually().until(() -> !isAssembled());
    eventually().until(() -> rejoiningNode.run("members").code() == 0);
    return hidden;
  }

  private boolean isAssembled() {
    return rejoiningNode.run("detail", "m").code() == 0;
  }

  private static void write(CommandRig node, byte value) throws IOException {
    try (NbdDevice client = connect(node)) {
      client.write(1 << 20, filled(value), WriteOption.NONE);
    }
  }

  private static ByteBuffer read(CommandRig node) throws IOException {
    try (NbdDevice client = connect(node)) {
      ByteBuffer found = ByteBuffer.allocate(4096);
      client.read(1 << 20, found);
      return found.flip();
    }
  }

  private static ByteBuffer filled(byte value) {
    ByteBuffer block = ByteBuffer.allocate(4096);
    while (block.hasRemaining()) {
      block.put(value);
    }
    return block.flip();
  }

  private static NbdDevice connect(CommandRig node) throws IOException {
    return NbdDevice.connect(
        NbdUri.parse(node.uri("m")),
        NbdClientConfig.DEFAULT.withRetryLimit(Duration.ZERO),
        Env.system());
  }

  @Test
  void aNodeNeverReassemblesFromAStaleDisk() throws Exception {
    write(survivor, (byte) 1);
    Path hidden = cutOffFromTheOnlyDiskInUse();
    survivor.succeed("re-add", "m", b);
    survivor.succeed("wait", "m");
    survivor.succeed("fail", "m", a);
    write(survivor, (byte) 2);
    survivor.succeed("stop", "m");

    Files.move(hidden, a);

    eventually().until(this::isAssembled);
    assertThat(read(rejoiningNode)).isEqualTo(filled((byte) 2));
  }

  @Test
  void aNodeReassemblesWithADiskThatTheOthersHaveReAdded() throws Exception {
    Path hidden = cutOffFromTheOnlyDiskInUse();
    survivor.succeed("re-add", "m", b);
    survivor.succeed("wait", "m");
    assertThat(isAssembled()).isFalse();

    Files.move(hidden, a);

    eventually().until(this::isAssembled);
    assertThat(rejoiningNode.succeed("detail", "m").out())
        .contains("in-sync")
        .doesNotContain("faulty");
    write(survivor, (byte) 3);
    assertThat(read(rejoiningNode)).isEqualTo(filled((byte) 3));
  }

  @Test
  void aNodeReassemblesWithoutADiskThatTheOthersHaveFailed() throws Exception {
    Path hidden = a.resolveSibling("away");
    Files.move(a, hidden);
    survivor.succeed("eject", "returns");
    eventually().until(() -> !isAssembled());

    survivor.succeed("fail", "m", a);

    eventually().until(this::isAssembled);
    write(survivor, (byte) 4);
    assertThat(read(rejoiningNode)).isEqualTo(filled((byte) 4));
  }
}
