package io.mirrorctl.nbd.server;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.nbd.NbdProtocolConstants;
import java.nio.ByteBuffer;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;

/**
 * A helper that starts reads and writes on the device asynchronously, so that no thread has to wait
 * for each request. A single {@link Batch#submit} can start many requests.
 *
 * <p>Threading: thread-safe.
 */
final class AsyncReadWriteSubmitter {
  /**
   * The maximum length of an asynchronous request, in bytes. Longer requests are rare, and running
   * them on a thread adds little overhead.
   */
  private static final int MAX_LENGTH = 128 << 10;

  private final BlockDevice device;
  private final NbdCommandExecutor commands;
  private final AlignedBuffers buffers;
  private final BooleanSupplier mayBegin;
  private final Consumer<Request> threadFallback;
  private final Consumer<NbdRequestResult> onResult;

  /**
   * Creates a submitter for a device.
   *
   * @param mayBegin returns whether writes may still start
   * @param threadFallback called with each request that could not be completed asynchronously and
   *     must be executed on a thread; must not block
   * @param onResult called with the reply to each request that was completed asynchronously; must
   *     not block
   */
  AsyncReadWriteSubmitter(
      BlockDevice device,
      NbdCommandExecutor commands,
      AlignedBuffers buffers,
      BooleanSupplier mayBegin,
      Consumer<Request> threadFallback,
      Consumer<NbdRequestResult> onResult) {
    this.device = device;
    this.commands = commands;
    this.buffers = buffers;
    this.mayBegin = mayBegin;
    this.threadFallback = threadFallback;
    this.onResult = onResult;
  }

  /**
   * Starts a request when the batch is next submitted. Returns false if a thread must execute the
   * request instead.
   */
  boolean start(Request request, Batch batch) {
    boolean eligible =
        request.fault() == null
            && request.length() > 0
            && request.length() <= MAX_LENGTH
            && (request.flags()
                    & ~(NbdProtocolConstants.CMD_FLAG_FUA | NbdProtocolConstants.CMD_FLAG_DF))
                == 0;
    if (!eligible) {
      return false;
    }
    return switch (request.type()) {
      case NbdProtocolConstants.CMD_READ -> read(request, batch);
      case NbdProtocolConstants.CMD_WRITE -> write(request, batch);
      default -> false;
    };
  }

  private boolean write(Request request, Batch batch) {
    return device.start(batch, request.offset(), request.payload(), new Write(request));
  }

  /** An asynchronous write, which might have to wait before it starts. */
  private final class Write extends Transfer.Write {
    private final Request request;

    private Write(Request request) {
      super(request.has(NbdProtocolConstants.CMD_FLAG_FUA));
      this.request = request;
    }

    @Override
    public boolean mayBegin() {
      return mayBegin.getAsBoolean();
    }

    @Override
    public void ended(Outcome outcome) {
      if (isFinal(outcome)) {
        buffers.release(request.payload());
        onResult.accept(reply(request, outcome, new NbdRequestResult.Done(request)));
      } else {
        threadFallback.accept(request);
      }
    }
  }

  private boolean read(Request request, Batch batch) {
    ByteBuffer payload = buffers.acquire((int) request.length());
    boolean started =
        device.start(
            batch,
            request.offset(),
            payload,
            Transfer.read(outcome -> {
              if (outcome.equals(Transfer.Outcome.DONE)) {
                onResult.accept(commands.readResult(request, payload));
                return;
              }
              buffers.release(payload);
              if (isFinal(outcome)) {
                onResult.accept(reply(request, outcome, null));
              } else {
                threadFallback.accept(request);
              }
            }));
    if (!started) {
      buffers.release(payload);
    }
    return started;
  }

  private static boolean isFinal(Transfer.Outcome outcome) {
    return outcome.equals(Transfer.Outcome.DONE) || outcome instanceof Transfer.Failed;
  }

  private NbdRequestResult reply(
      Request request, Transfer.Outcome outcome, NbdRequestResult success) {
    return outcome instanceof Transfer.Failed(DeviceException cause)
        ? commands.failureResult(request, cause)
        : success;
  }
}
