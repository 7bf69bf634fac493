package io.mirrorctl.core.array.internal.io;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.internal.member.AbandonableDevice;
import io.mirrorctl.core.array.internal.member.DiskWatchdog;
import io.mirrorctl.core.block.AioEngine;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.simulation.SimDisk;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.concurrent.Executor;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;

class ThreadExhaustionTest {
  /** A disk whose queue is full, so that the kernel would have had to wait. */
  private static final class FullQueueDisk extends ForwardingDevice {
    private FullQueueDisk(SimDisk disk) {
      super(disk);
    }

    @Override
    public boolean start(Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
      transfer.ended(Transfer.Outcome.UNFINISHED);
      return true;
    }
  }

  @Test
  void aRequestThatWouldBlockInTheKernelWaitsForAThread() throws Exception {
    HostPrerequisites.require(AioEngine.threadBatch().isPresent(), "Linux AIO");
    Env system = Env.system();
    var threadRequests = new AtomicInteger();
    Executor io =
        task -> {
          if (threadRequests.incrementAndGet() <= 3) {
            throw new OutOfMemoryError("planted: unable to create native thread");
          }
          system.io().execute(task);
        };
    var env = new Env(system.ticker(), system.wallClock(), system.random(), io, system.timer());
    var disk = new SimDisk("disk", 1 << 20);
    disk.write(4096, ArrayRig.filled(7, 4096));
    try (var device =
        new AbandonableDevice(
            new FullQueueDisk(disk), new DiskWatchdog(Duration.ofHours(1), false, env), env)) {
      ByteBuffer back = ByteBuffer.allocate(4096);
      device.read(4096, back);
      assertThat(back.flip()).isEqualTo(ArrayRig.filled(7, 4096));
      assertThat(threadRequests.get()).isEqualTo(4);
    }
  }
}
