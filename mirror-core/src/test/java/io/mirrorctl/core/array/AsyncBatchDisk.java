package io.mirrorctl.core.array;

import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.block.WriteOption;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.concurrent.Executor;

/**
 * A disk that starts requests in a batch, as the kernel's disks do. The requests run on its own
 * threads.
 */
public final class AsyncBatchDisk extends ForwardingDevice {
  private final Executor threads;

  public AsyncBatchDisk(BlockDevice disk, Executor threads) {
    super(disk);
    this.threads = threads;
  }

  /** The disk operation of a transfer. */
  private interface Request {
    void run() throws IOException;
  }

  @Override
  public boolean start(Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
    ByteBuffer own = buffer.duplicate();
    return start(
        batch,
        transfer,
        () -> {
          if (transfer.isWrite()) {
            write(offset, own, transfer.isDurable() ? WriteOption.ONLY_DURABLE : WriteOption.NONE);
          } else {
            read(offset, own);
          }
        });
  }

  @Override
  public boolean startFlush(Batch batch, Transfer flush) {
    return start(batch, flush, this::flush);
  }

  private boolean start(Batch batch, Transfer transfer, Request request) {
    batch.onSubmit(() -> {
      if (transfer.mayBegin()) {
        threads.execute(() -> transfer.ended(outcome(request)));
      } else {
        transfer.ended(Transfer.Outcome.UNFINISHED);
      }
    });
    return true;
  }

  private static Transfer.Outcome outcome(Request request) {
    try {
      request.run();
      return Transfer.Outcome.DONE;
    } catch (DeviceException e) {
      return new Transfer.Failed(e);
    } catch (IOException e) {
      return new Transfer.Failed(new DeviceException(IoFailure.OTHER, e.getMessage(), e));
    }
  }
}
