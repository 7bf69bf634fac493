package io.mirrorctl.core.array;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.Transfer;
import java.nio.ByteBuffer;

/** A request that no thread waits for: its completion is reported to a transfer. */
class StartedDiskRequest extends DiskRequest {
  private final Transfer transfer;
  private final ByteBuffer callers;
  private final long begun;

  /** Of a read. */
  StartedDiskRequest(
      DiskRequests all, Transfer read, long late, ByteBuffer own, ByteBuffer callers, Call call) {
    super(all, false, late, own, call);
    this.transfer = read;
    this.callers = callers;
    this.begun = all.env().ticker().read();
  }

  /** Of a change that has no buffer of its own. */
  StartedDiskRequest(DiskRequests all, Transfer change, Call call) {
    super(all, true, null, call);
    this.transfer = change;
    this.callers = null;
    this.begun = all.env().ticker().read();
  }

  final Transfer transfer() {
    return transfer;
  }

  @Override
  void tell() {
    Transfer.Outcome outcome =
        switch (failure()) {
          case null -> Transfer.Outcome.DONE;
          case LateException _ -> Transfer.Outcome.UNFINISHED;
          case DeviceException e -> new Transfer.Failed(e);
          default ->
              new Transfer.Failed(
                  new DeviceException(IoFailure.OTHER, all().disk() + ": " + failure(), failure()));
        };
    if (failure() == null && !isChange()) {
      all().reads().took(all().env().ticker().read() - begun);
      callers.put(callers.position(), buffer(), 0, callers.remaining());
    }
    if (!isLeft()) {
      releaseBuffer();
    }
    transfer.ended(outcome);
  }

  /** A write of bytes that requests to other members may read, too. */
  static final class OfSentBytes extends StartedDiskRequest {
    private final SentBytes bytes;

    /**
     * @param bytes taken for it
     */
    OfSentBytes(DiskRequests all, Transfer write, SentBytes bytes, Call call) {
      super(all, write, call);
      this.bytes = bytes;
    }

    @Override
    void releaseBuffer() {
      bytes.giveBack();
    }
  }
}
