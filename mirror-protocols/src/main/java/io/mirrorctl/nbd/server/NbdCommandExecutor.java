package io.mirrorctl.nbd.server;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.LostWriteReporter;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.nbd.DiskClientIdentity;
import io.mirrorctl.nbd.NbdProtocolConstants;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.util.EnumSet;
import java.util.List;
import java.util.Set;

/**
 * An executor that runs NBD requests on the device after they have passed the {@link
 * RequestValidator}.
 *
 * <p>Threading: thread-safe. A call blocks until the device has completed the request.
 *
 * <p>Failure: every device error, including an unexpected one, becomes a {@link
 * NbdRequestResult.Failed}, and the connection stays open.
 */
final class NbdCommandExecutor {
  private static final System.Logger LOG = System.getLogger(NbdCommandExecutor.class.getName());

  /**
   * The maximum number of descriptors in one block status reply. A client that needs more
   * descriptors sends another request for the rest of the range.
   */
  private static final int MAX_DESCRIPTORS = 1 << 14;

  /**
   * The maximum number of bytes that one device call zeroes or discards. The limit ensures that a
   * long request stops promptly when its connection is cancelled.
   */
  private static final long MAX_STEP_BYTES = 1L << 30;

  /**
   * The number of bytes that a cache request reads at a time. One cache request reads at most
   * {@code MAX_CACHE_BYTES} in total.
   */
  static final int CACHE_STEP_BYTES = 1 << 20;

  private static final long MAX_CACHE_BYTES = 32L << 20;

  private final BlockDevice device;
  private final LostWriteReporter lostWrites;
  private final AlignedBuffers buffers;

  /**
   * Whether the client accepts structured replies. Only structured read replies can describe holes.
   */
  private final boolean structured;

  private final DiskClientIdentity client;

  NbdCommandExecutor(
      BlockDevice device, AlignedBuffers buffers, boolean structured, DiskClientIdentity client) {
    this.device = device;
    this.lostWrites = new LostWriteReporter(device);
    this.buffers = buffers;
    this.structured = structured;
    this.client = client;
  }

  /** Executes a request and releases its payload buffer. */
  NbdRequestResult execute(Request request) {
    try {
      return switch (request.type()) {
        case NbdProtocolConstants.CMD_READ -> read(request);
        case NbdProtocolConstants.CMD_WRITE -> write(request);
        case NbdProtocolConstants.CMD_FLUSH -> {
          lostWrites.flush();
          yield new NbdRequestResult.Done(request);
        }
        case NbdProtocolConstants.CMD_TRIM -> trim(request);
        case NbdProtocolConstants.CMD_WRITE_ZEROES -> writeZeroes(request);
        case NbdProtocolConstants.CMD_CACHE -> cache(request);
        case NbdProtocolConstants.CMD_BLOCK_STATUS -> blockStatus(request);
        default -> throw new IllegalStateException("command " + request.type());
      };
    } catch (IOException e) {
      LOG.log(Level.DEBUG, () -> "%s: %s: %s".formatted(device.name(), describe(request), e));
      return failureResult(request, e);
    } catch (OutOfMemoryError e) {
      LOG.log(Level.ERROR, () -> device.name() + ": " + describe(request), e);
      return new NbdRequestResult.Failed(request, RequestError.outOfMemory(client));
    } catch (RuntimeException | Error e) {
      LOG.log(Level.ERROR, () -> device.name() + ": " + describe(request), e);
      return new NbdRequestResult.Failed(
          request, new RequestError(NbdProtocolConstants.EIO, "internal error: " + e));
    } finally {
      if (request.payload() != null) {
        buffers.release(request.payload());
      }
    }
  }

  /** Returns the reply to a request that failed on the device. */
  NbdRequestResult failureResult(Request request, IOException e) {
    return new NbdRequestResult.Failed(request, RequestError.of(e, request, client));
  }

  private NbdRequestResult read(Request request) throws IOException {
    int length = (int) request.length();
    if (length == 0) {
      return new NbdRequestResult.Done(request);
    }
    ByteBuffer payload = buffers.acquire(length);
    boolean done = false;
    try {
      fill(request.offset(), payload);
      done = true;
      return readResult(request, payload);
    } finally {
      if (!done) {
        buffers.release(payload);
      }
    }
  }

  /** Returns the reply to a successful read. */
  NbdRequestResult readResult(Request request, ByteBuffer payload) {
    List<NbdRequestResult.Run> runs =
        structured && !request.has(NbdProtocolConstants.CMD_FLAG_DF)
            ? ZeroRangeScanner.of(payload)
            : List.of(new NbdRequestResult.Run(0, payload.limit(), false));
    return new NbdRequestResult.Data(request, payload, runs);
  }

  /** Fills the buffer from the device, and flips it for reading. */
  private void fill(long offset, ByteBuffer into) throws IOException {
    int length = into.limit();
    int step = device.blockSizes().maximum();
    for (int at = 0; at < length; at = into.limit()) {
      into.limit(at + Math.min(step, length - at));
      device.read(offset + at, into);
      checkFullyTransferred(into);
    }
    into.flip();
  }

  private NbdRequestResult write(Request request) throws IOException {
    ByteBuffer data = request.payload();
    if (data == null) {
      return new NbdRequestResult.Done(request);
    }
    Set<WriteOption> options = options(request);
    int length = data.limit();
    int step = device.blockSizes().maximum();
    for (int at = 0; at < length; at = data.limit()) {
      data.limit(at + Math.min(step, length - at));
      device.write(request.offset() + at, data, options);
      checkFullyTransferred(data);
    }
    return new NbdRequestResult.Done(request);
  }

  private void checkFullyTransferred(ByteBuffer data) throws DeviceException {
    if (data.hasRemaining()) {
      throw new DeviceException(
          IoFailure.OTHER,
          "%s did not transfer %d bytes of a request".formatted(device.name(), data.remaining()));
    }
  }

  private NbdRequestResult trim(Request request) throws IOException {
    Set<WriteOption> options = options(request);
    for (long at = 0; at < request.length(); at += MAX_STEP_BYTES) {
      device.discard(
          request.offset() + at, Math.min(MAX_STEP_BYTES, request.length() - at), options);
    }
    return new NbdRequestResult.Done(request);
  }

  private NbdRequestResult writeZeroes(Request request) throws IOException {
    Set<WriteOption> options = options(request);
    if (request.has(NbdProtocolConstants.CMD_FLAG_FAST_ZERO)) {
      // Use a single call, because a refusal must happen before any data is changed.
      if (request.length() > 0) {
        device.writeZeroes(request.offset(), request.length(), options);
      }
      return new NbdRequestResult.Done(request);
    }
    for (long at = 0; at < request.length(); at += MAX_STEP_BYTES) {
      device.writeZeroes(
          request.offset() + at, Math.min(MAX_STEP_BYTES, request.length() - at), options);
    }
    return new NbdRequestResult.Done(request);
  }

  /** Reads the range, up to a limit, so that the underlying caches are populated. */
  private NbdRequestResult cache(Request request) throws IOException {
    long end = request.offset() + Math.min(request.length(), MAX_CACHE_BYTES);
    if (end == request.offset()) {
      return new NbdRequestResult.Done(request);
    }
    ByteBuffer scratch = buffers.acquire((int) Math.min(end - request.offset(), CACHE_STEP_BYTES));
    try {
      for (long at = request.offset(); at < end; at += CACHE_STEP_BYTES) {
        scratch.clear().limit((int) Math.min(CACHE_STEP_BYTES, end - at));
        fill(at, scratch);
      }
    } finally {
      buffers.release(scratch);
    }
    return new NbdRequestResult.Done(request);
  }

  private NbdRequestResult blockStatus(Request request) throws IOException {
    List<BlockDevice.Extent> extents = device.extents(request.offset(), request.length());
    int maxDescriptors = request.has(NbdProtocolConstants.CMD_FLAG_REQ_ONE) ? 1 : MAX_DESCRIPTORS;
    return new NbdRequestResult.BlockStatus(
        request,
        BlockStatusDescriptors.of(
            extents, request.length(), device.blockSizes().minimum(), maxDescriptors));
  }

  private static Set<WriteOption> options(Request request) {
    boolean durable = request.has(NbdProtocolConstants.CMD_FLAG_FUA);
    if ((request.flags() & ~NbdProtocolConstants.CMD_FLAG_FUA) == 0) {
      return durable ? WriteOption.ONLY_DURABLE : WriteOption.NONE;
    }
    EnumSet<WriteOption> options = EnumSet.noneOf(WriteOption.class);
    if (durable) {
      options.add(WriteOption.DURABLE);
    }
    if (request.has(NbdProtocolConstants.CMD_FLAG_NO_HOLE)) {
      options.add(WriteOption.KEEP_ALLOCATED);
    }
    if (request.has(NbdProtocolConstants.CMD_FLAG_FAST_ZERO)) {
      options.add(WriteOption.FAST_ONLY);
    }
    return options;
  }

  private static String describe(Request request) {
    return "command %d, %d bytes at %d"
        .formatted(request.type(), request.length(), request.offset());
  }
}
