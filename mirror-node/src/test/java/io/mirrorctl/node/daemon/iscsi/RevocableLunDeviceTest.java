package io.mirrorctl.node.daemon.iscsi;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(TestTimeout.SECONDS)
class RevocableLunDeviceTest {
  private final CountDownLatch writeStarted = new CountDownLatch(1);
  private final CountDownLatch proceed = new CountDownLatch(1);
  private final CountDownLatch closed = new CountDownLatch(1);

  /** A device that blocks a write until the test releases it. */
  private final class BlockingDevice extends ForwardingDevice {
    private BlockingDevice() {
      super(new SimDisk("disk", 1 << 20));
    }

    @Override
    public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
      writeStarted.countDown();
      try {
        proceed.await();
      } catch (InterruptedException e) {
        throw new AssertionError(e);
      }
      super.write(offset, from, options);
    }

    @Override
    public void close() {
      closed.countDown();
    }
  }

  @Test
  void isClosedWhenTheLastWriteOfAnInitiatorHasReturned() throws Exception {
    var medium = new RevocableLunDevice(new BlockingDevice(), Env.system());
    CompletableFuture<Void> write =
        CompletableFuture.runAsync(() -> {
          try {
            medium.write(0, ByteBuffer.allocate(512));
          } catch (IOException e) {
            throw new AssertionError(e);
          }
        });
    writeStarted.await();
    CompletableFuture<Boolean> closedAfterWrite =
        CompletableFuture.supplyAsync(() -> {
          try {
            medium.close();
            return write.isDone() || medium.counts().writes() == 1;
          } catch (IOException e) {
            throw new AssertionError(e);
          }
        });
    closed.await();
    assertThat(closedAfterWrite).as("a write is in flight").isNotDone();
    proceed.countDown();
    assertThat(closedAfterWrite.join()).isTrue();
    write.join();
  }
}
