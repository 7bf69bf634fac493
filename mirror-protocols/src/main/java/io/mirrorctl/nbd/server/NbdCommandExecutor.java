package io.mirrorctl.nbd.server;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.LostWriteReporter;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.nbd.DiskClientIdentity;
import io.mirrorctl.nbd.Nbd;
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
 * <p>Threading: thread-safe. A call blocks for as long as the device does.
 *
 * <p>Failure: every device error, including an unexpected one, becomes a {@link Reply.Failed}, and
 * the connection stays open.
 */
final class NbdCommandExecutor {
  private static final System.Logger LOG = System.getLogger(NbdCommandExecutor.class.getName());

  /**
   * The maximum number of descriptors in one block status reply. A client that needs more
   * descriptors sends another request for the rest of the range.
   */
  private static final int MAX_DESCRIPTORS = 1 << 14;

  /**
   * The maximum number of bytes that one device call zeroes or discards, so that a cancelled
   * connection stops soon.
   */
  private static final long MAX_STEP_BYTES = 1L << 30;

  /**
   * The number of bytes that a cache request reads at a time. {@code CACHE_LIMIT} limits the total.
   */
  static final int CACHE_STEP = 1 << 20;

  private static final long CACHE_LIMIT = 32L << 20;

  private final BlockDevice device;
  private final LostWriteReporter lost;
  private final AlignedBuffers memory;

  /** Whether the client accepts structured replies, and therefore holes in read replies. */
  private final boolean structured;

  private final DiskClientIdentity client;

  NbdCommandExecutor(
      BlockDevice device, AlignedBuffers memory, boolean structured, DiskClientIdentity client) {
    this.device = device;
    this.lost = new LostWriteReporter(device);
    this.memory = memory;
    this.structured = structured;
    this.client = client;
  }

  /** Executes a request and releases its payload buffer. */
  Reply execute(Request request) {
    try {
      return switch (request.type()) {
        case Nbd.CMD_READ -> read(request);
        case Nbd.CMD_WRITE -> write(request);
        case Nbd.CMD_FLUSH -> {
          lost.flush();
          yield new Reply.Done(request);
        }
        case Nbd.CMD_TRIM -> trim(request);
        case Nbd.CMD_WRITE_ZEROES -> writeZeroes(request);
        case Nbd.CMD_CACHE -> cache(request);
        case Nbd.CMD_BLOCK_STATUS -> blockStatus(request);
        default -> throw new IllegalStateException("command " + request.type());
      };
    } catch (IOException e) {
      LOG.log(Level.DEBUG, () -> "%s: %s: %s".formatted(device.name(), describe(request), e));
      return failed(request, e);
    } catch (OutOfMemoryError e) {
      LOG.log(Level.ERROR, () -> device.name() + ": " + describe(request), e);
      return new Reply.Failed(request, RequestError.outOfMemory(client));
    } catch (RuntimeException | Error e) {
      LOG.log(Level.ERROR, () -> device.name() + ": " + describe(request), e);
      return new Reply.Failed(request, new RequestError(Nbd.EIO, "internal error: " + e));
    } finally {
      if (request.payload() != null) {
        memory.release(request.payload());
      }
    }
  }

  /** Returns the reply to a request that failed on the device. */
  Reply failed(Request request, IOException e) {
    return new Reply.Failed(request, RequestError.of(e, request, client));
  }

  private Reply read(Request request) throws IOException {
    int length = (int) request.length();
    if (length == 0) {
      return new Reply.Done(request);
    }
    ByteBuffer payload = memory.acquire(length);
    boolean done = false;
    try {
      fill(request.offset(), payload);
      done = true;
      return data(request, payload);
    } finally {
      if (!done) {
        memory.release(payload);
      }
    }
  }

  /** Returns the reply to a successful read. */
  Reply data(Request request, ByteBuffer payload) {
    List<Reply.Run> runs =
        structured && !request.has(Nbd.CMD_FLAG_DF)
            ? ZeroRangeScanner.of(payload)
            : List.of(new Reply.Run(0, payload.limit(), false));
    return new Reply.Data(request, payload, runs);
  }

  /** Fills the buffer from the device, and flips it for reading. */
  private void fill(long offset, ByteBuffer into) throws IOException {
    int length = into.limit();
    int step = device.blockSizes().maximum();
    for (int at = 0; at < length; at = into.limit()) {
      into.limit(at + Math.min(step, length - at));
      device.read(offset + at, into);
      checkAllUsed(into);
    }
    into.flip();
  }

  private Reply write(Request request) throws IOException {
    ByteBuffer data = request.payload();
    if (data == null) {
      return new Reply.Done(request);
    }
    Set<WriteOption> options = options(request);
    int length = data.limit();
    int step = device.blockSizes().maximum();
    for (int at = 0; at < length; at = data.limit()) {
      data.limit(at + Math.min(step, length - at));
      device.write(request.offset() + at, data, options);
      checkAllUsed(data);
    }
    return new Reply.Done(request);
  }

  private void checkAllUsed(ByteBuffer data) throws DeviceException {
    if (data.hasRemaining()) {
      throw new DeviceException(
          IoFailure.OTHER,
          "%s did not transfer %d bytes of a request".formatted(device.name(), data.remaining()));
    }
  }

  private Reply trim(Request request) throws IOException {
    Set<WriteOption> options = options(request);
    for (long at = 0; at < request.length(); at += MAX_STEP_BYTES) {
      device.discard(
          request.offset() + at, Math.min(MAX_STEP_BYTES, request.length() - at), options);
    }
    return new Reply.Done(request);
  }

  private Reply writeZeroes(Request request) throws IOException {
    Set<WriteOption> options = options(request);
    if (request.has(Nbd.CMD_FLAG_FAST_ZERO)) {
      // Use a single call, because a refusal must happen before any data is changed.
      if (request.length() > 0) {
        device.writeZeroes(request.offset(), request.length(), options);
      }
      return new Reply.Done(request);
    }
    for (long at = 0; at < request.length(); at += MAX_STEP_BYTES) {
      device.writeZeroes(
          request.offset() + at, Math.min(MAX_STEP_BYTES, request.length() - at), options);
    }
    return new Reply.Done(request);
  }

  /** Reads the range, up to a limit, so that the underlying caches are populated. */
  private Reply cache(Request request) throws IOException {
    long end = request.offset() + Math.min(request.length(), CACHE_LIMIT);
    if (end == request.offset()) {
      return new Reply.Done(request);
    }
    ByteBuffer scratch = memory.acquire((int) Math.min(end - request.offset(), CACHE_STEP));
    try {
      for (long at = request.offset(); at < end; at += CACHE_STEP) {
        scratch.clear().limit((int) Math.min(CACHE_STEP, end - at));
        fill(at, scratch);
      }
    } finally {
      memory.release(scratch);
    }
    return new Reply.Done(request);
  }

  private Reply blockStatus(Request request) throws IOException {
    List<BlockDevice.Extent> extents = device.extents(request.offset(), request.length());
    int most = request.has(Nbd.CMD_FLAG_REQ_ONE) ? 1 : MAX_DESCRIPTORS;
    return new Reply.Status(
        request,
        BlockStatusDescriptors.of(extents, request.length(), device.blockSizes().minimum(), most));
  }

  private static Set<WriteOption> options(Request request) {
    boolean durable = request.has(Nbd.CMD_FLAG_FUA);
    if ((request.flags() & ~Nbd.CMD_FLAG_FUA) == 0) {
      return durable ? WriteOption.ONLY_DURABLE : WriteOption.NONE;
    }
    EnumSet<WriteOption> options = EnumSet.noneOf(WriteOption.class);
    if (durable) {
      options.add(WriteOption.DURABLE);
    }
    if (request.has(Nbd.CMD_FLAG_NO_HOLE)) {
      options.add(WriteOption.KEEP_ALLOCATED);
    }
    if (request.has(Nbd.CMD_FLAG_FAST_ZERO)) {
      options.add(WriteOption.FAST_ONLY);
    }
    return options;
  }

  private static String describe(Request request) {
    return "command %d, %d bytes at %d"
        .formatted(request.type(), request.length(), request.offset());
  }
}
