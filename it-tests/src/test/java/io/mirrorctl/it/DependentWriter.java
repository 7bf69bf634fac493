package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.IntStream;

/**
 * A client that performs numbered steps on a volume, through its nodes in turn. Each step begins
 * when the previous one is durable, so a consistent image shows the state after exactly one of the
 * steps. Every fifth step punches a hole, and the others fill a block with their number.
 */
final class DependentWriter implements AutoCloseable {
  static final int VOLUME_BYTES = 16 << 20;
  private static final int BLOCK = 4096;
  private static final int BLOCKS = VOLUME_BYTES / BLOCK;

  /** Places consecutive steps far apart, and uses every block before it repeats one. */
  private static final int STRIDE = 1571;

  private record Connection(NodeProcess node, BlockDevice device) {}

  private final String volume;
  private final List<Connection> connections = new CopyOnWriteArrayList<>();
  private final List<BlockDevice> opened = new CopyOnWriteArrayList<>();
  private final RequestPacer pacer = new RequestPacer(Duration.ZERO, Duration.ofMillis(50));
  private final CompletableFuture<Void> completion = new CompletableFuture<>();
  private volatile long completed;
  private volatile boolean stopped;

  private DependentWriter(String volume) {
    this.volume = volume;
  }

  /** Starts writing to a volume that reads as zeroes. */
  static DependentWriter start(String volume, NodeProcess... nodes) {
    var writer = new DependentWriter(volume);
    Arrays.stream(nodes).forEach(writer::connect);
    Env.system().io().execute(writer::run);
    return writer;
  }

  /** Waits until a node exports the volume, and includes that node in the turns. */
  void connect(NodeProcess node) {
    ClusterNodes.eventually(
        "the volume is exported",
        () -> {
          BlockDevice device = ClusterNodes.connect(node, volume);
          opened.add(device);
          return connections.add(new Connection(node, device));
        });
  }

  /** Stops using a node, and tolerates the failure of a step that is in flight there. */
  void abandon(NodeProcess node) {
    connections.removeIf(connection -> connection.node().equals(node));
  }

  private void run() {
    try {
      while (!stopped) {
        List<Connection> current = List.copyOf(connections);
        Connection connection = current.get((int) (completed % current.size()));
        try {
          long step = completed + 1;
          perform(connection.device(), step);
          completed = step;
          pacer.pause();
        } catch (IOException e) {
          if (connections.contains(connection)) {
            throw e;
          }
        }
      }
      completion.complete(null);
    } catch (IOException | RuntimeException e) {
      completion.completeExceptionally(e);
    }
  }

  private static void perform(BlockDevice device, long step) throws IOException {
    if (punchesHole(step)) {
      device.writeZeroes(offsetOf(step), BLOCK, WriteOption.ONLY_DURABLE);
    } else {
      device.write(offsetOf(step), contentsOf(step), WriteOption.ONLY_DURABLE);
    }
  }

  private static boolean punchesHole(long step) {
    return step % 5 == 0;
  }

  /** A hole replaces a recent block, so that every step changes the volume. */
  private static int offsetOf(long step) {
    return (int) ((punchesHole(step) ? step - 3 : step) * STRIDE % BLOCKS) * BLOCK;
  }

  private static ByteBuffer contentsOf(long step) {
    ByteBuffer block = ByteBuffer.allocate(BLOCK);
    while (block.hasRemaining()) {
      block.putLong(punchesHole(step) ? 0 : step);
    }
    return block.flip();
  }

  /** Performs the next few hundred steps without pauses. */
  void speedUp() {
    pacer.speedUp();
  }

  /**
   * Waits for further steps, and returns the number of the last durable one. Fails if a node that
   * was not abandoned has reported an error.
   */
  long awaitProgress() {
    speedUp();
    long target = completed + 20;
    await("further writes")
        .atMost(TestTimeout.AFTER)
        .until(() -> completion.isDone() || completed >= target);
    completion.getNow(null);
    return completed;
  }

  /** Returns the number of the step after which the volume equaled this image, or fails. */
  static long lastStepIn(byte[] image) {
    assertThat(image.length).isEqualTo(VOLUME_BYTES);
    ByteBuffer found = ByteBuffer.wrap(image);
    long last = IntStream.range(0, BLOCKS).mapToLong(i -> found.getLong(i * BLOCK)).max().orElse(0);
    if (punchesHole(last + 1) && found.getLong(offsetOf(last + 1)) == 0) {
      last++;
    }
    ByteBuffer expected = ByteBuffer.allocate(VOLUME_BYTES);
    for (long step = Math.max(1, last - 2 * BLOCKS); step <= last; step++) {
      expected.put(offsetOf(step), contentsOf(step), 0, BLOCK);
    }
    assertThat(found.mismatch(expected))
        .as("the first offset that differs from the state after step %d", last)
        .isNegative();
    return last;
  }

  /** Completes the step in flight, and fails if the writer has had an error. */
  @Override
  public void close() throws IOException {
    stopped = true;
    try {
      completion.join();
    } finally {
      for (BlockDevice device : opened) {
        device.close();
      }
    }
  }
}
