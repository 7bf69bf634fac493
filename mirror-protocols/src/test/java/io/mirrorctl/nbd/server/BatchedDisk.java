package io.mirrorctl.nbd.server;

import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.IoCompletionGroup;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.block.WriteOption;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;

/**
 * A disk that starts reads and writes when their batch is submitted, and reports all completions on
 * one thread, as the kernel's disks do.
 */
final class BatchedDisk extends ForwardingDevice {
  private final ExecutorService requests = Executors.newCachedThreadPool();
  private final ExecutorService ends = Executors.newSingleThreadExecutor();

  /**
   * An action that runs in each submit call. The action may block, which simulates a frozen file
   * system.
   */
  volatile Runnable submitting = () -> {};

  BatchedDisk(BlockDevice disk) {
    super(disk);
  }

  @Override
  public boolean start(Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
    batch.onSubmit(() -> {
      submitting.run();
      requests.execute(() -> {
        Transfer.Outcome outcome = run(offset, buffer.duplicate(), transfer);
        ends.execute(() -> IoCompletionGroup.deliver(() -> transfer.ended(outcome)));
      });
    });
    return true;
  }

  private Transfer.Outcome run(long offset, ByteBuffer buffer, Transfer transfer) {
    try {
      if (transfer.isWrite()) {
        write(offset, buffer, transfer.isDurable() ? WriteOption.ONLY_DURABLE : WriteOption.NONE);
      } else {
        read(offset, buffer);
      }
      return Transfer.Outcome.DONE;
    } catch (IOException e) {
      return new Transfer.Failed(new DeviceException(DeviceException.kindOf(e), e.getMessage(), e));
    }
  }

  /** Stops the disk's threads. */
  void stop() {
    requests.shutdown();
    ends.shutdown();
  }
}
