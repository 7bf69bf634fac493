package io.mirrorctl.core.block;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;

/**
 * A device that reads and writes through {@link BlockDevice#start} whenever the underlying device
 * accepts that.
 */
public final class AsyncIoDevice extends ForwardingDevice {
  private final BlockDevice device;

  public AsyncIoDevice(BlockDevice device) {
    super(device);
    this.device = device;
  }

  @Override
  public void read(long offset, ByteBuffer into) throws IOException {
    var completion = new CompletableFuture<Transfer.Outcome>();
    var read =
        new Transfer.Read() {
          @Override
          public void ended(Outcome outcome) {
            completion.complete(outcome);
          }
        };
    if (tryAsyncTransfer(offset, into, read, completion)) {
      into.position(into.limit());
    } else {
      super.read(offset, into);
    }
  }

  @Override
  public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    var completion = new CompletableFuture<Transfer.Outcome>();
    var write =
        new Transfer.Write(!options.isEmpty()) {
          @Override
          public void ended(Outcome outcome) {
            completion.complete(outcome);
          }
        };
    if (tryAsyncTransfer(offset, from, write, completion)) {
      from.position(from.limit());
    } else {
      super.write(offset, from, options);
    }
  }

  /**
   * Returns whether the transfer was started and has completed. If not, the request must use the
   * blocking path.
   */
  private boolean tryAsyncTransfer(
      long offset,
      ByteBuffer buffer,
      Transfer transfer,
      CompletableFuture<Transfer.Outcome> completion)
      throws IOException {
    Optional<Batch> batch = AioEngine.threadBatch();
    if (batch.isEmpty()
        || Thread.currentThread().isInterrupted()
        || !device.start(batch.get(), offset, buffer, transfer)) {
      return false;
    }
    batch.get().submit();
    Transfer.Outcome outcome = completion.join();
    if (outcome instanceof Transfer.Failed(DeviceException cause)) {
      throw cause;
    }
    return outcome.equals(Transfer.Outcome.DONE);
  }
}
