package io.mirrorctl.nbd.server;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.nbd.RawClient;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests the thread that reads from many connections and reports the completions of their requests.
 */
@Timeout(TestTimeout.SECONDS)
class MultiConnectionReaderTest {
  private static final int BLOCK = 4096;
  private static final int CLIENTS = 12;
  private static final int ROUNDS = 120;

  @TempDir private Path directory;

  /**
   * A device that, in some rounds, blocks each thread during submission, so that another thread
   * takes over reading.
   */
  private static final class BlockingSubmitDevice extends ForwardingDevice {
    private final BlockDevice disk;
    private int started;

    BlockingSubmitDevice(BlockDevice disk) {
      super(disk);
      this.disk = disk;
    }

    @Override
    public synchronized boolean start(
        Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
      boolean begins = disk.start(batch, offset, buffer, transfer);
      if (begins && started++ / CLIENTS % 2 == 0) {
        batch.onSubmit(BlockingSubmitDevice::pause);
      }
      return begins;
    }

    private static void pause() {
      try {
        Thread.sleep(20); // Sleep longer than it takes to start a replacement thread.
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
      }
    }
  }

  /**
   * All clients wait for their replies, so no new input arrives that would make a thread check for
   * completions.
   */
  @Test
  void everyRequestIsAnsweredWhicheverThreadContinuesReading() throws Exception {
    Path file = directory.resolve("disk");
    // The file must not be sparse, or its writes would run on separate threads.
    Files.write(file, new byte[CLIENTS * BLOCK]);
    List<RawClient> clients = new ArrayList<>();
    try (var disk = new BlockingSubmitDevice(FileDevice.open(file, new DeviceAccess.Exclusive()));
        var server = TestServer.start(config -> config, 0).with("vol", disk)) {
      for (int i = 0; i < CLIENTS; i++) {
        clients.add(server.client("vol", true));
      }
      while (server.server.sharedReaderConnections() < CLIENTS) {
        writeAll(clients, 0);
      }
      for (int round = 1; round <= ROUNDS; round++) {
        writeAll(clients, round);
      }
      assertThat(server.server.sharedReaderConnections()).isEqualTo(CLIENTS);
      assertThat(clients.getFirst().structuredRead(0, CLIENTS * BLOCK)).containsOnly(ROUNDS);
      for (RawClient client : clients) {
        client.close();
      }
    }
  }

  private static void writeAll(List<RawClient> clients, int value) throws IOException {
    byte[] data = new byte[BLOCK];
    Arrays.fill(data, (byte) value);
    for (int i = 0; i < clients.size(); i++) {
      clients.get(i).sendWrite(0, value, (long) i * BLOCK, data);
    }
    for (RawClient client : clients) {
      assertThat(client.error(value)).isZero();
    }
  }
}
