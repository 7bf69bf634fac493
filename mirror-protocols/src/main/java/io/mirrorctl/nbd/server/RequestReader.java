package io.mirrorctl.nbd.server;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.nbd.DiskClientIdentity;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.server.HandshakeResult.HeaderFormat;
import io.mirrorctl.net.ConnectionInputBuffer;
import io.mirrorctl.net.MessageTransferTimeout;
import io.mirrorctl.net.PayloadMemoryLimiter;
import io.mirrorctl.net.ProtocolViolation;
import java.io.IOException;
import java.nio.ByteBuffer;
import org.jspecify.annotations.Nullable;

/**
 * A reader that decodes requests from a client's stream. If a request is rejected because of its
 * header, the reader allocates no memory for the request. The reader skips the rejected payload, so
 * that the stream stays synchronized.
 *
 * <p>Threading: used by one thread at a time. The reader blocks while the connection or the whole
 * server is at its memory limit for payloads.
 */
final class RequestReader {
  /**
   * The largest payload that the server skips when it rejects a write, as a multiple of the maximum
   * request size.
   */
  private static final int MAX_SKIP_FACTOR = 4;

  private final ConnectionInputBuffer input;
  private final HeaderFormat headers;
  private final RequestValidator validator;
  private final AlignedBuffers buffers;
  private final PayloadMemoryLimiter.Share share;
  private final MessageTransferTimeout receiveTimeout;
  private final DiskClientIdentity client;

  /** Whether {@link #awaitsRemainder} has started the timeout for a partly received request. */
  private boolean timerStarted;

  /**
   * Creates a reader.
   *
   * @param receiveTimeout the stall timer for a request that has begun to arrive
   */
  RequestReader(
      ConnectionInputBuffer input,
      HeaderFormat headers,
      RequestValidator validator,
      AlignedBuffers buffers,
      PayloadMemoryLimiter.Share share,
      MessageTransferTimeout receiveTimeout,
      DiskClientIdentity client) {
    this.input = input;
    this.headers = headers;
    this.validator = validator;
    this.buffers = buffers;
    this.share = share;
    this.receiveTimeout = receiveTimeout;
    this.client = client;
  }

  /** Returns whether at least the beginning of another request has arrived. */
  boolean hasBufferedInput() {
    return input.buffered() > 0;
  }

  /**
   * Returns the next request, or null at the end of the stream.
   *
   * @throws ProtocolViolation if the received data is not a request
   */
  @Nullable Request next() throws IOException, InterruptedException {
    if (input.buffered() < headers.requestBytes() && !awaitHeader()) {
      return null;
    }
    return readRequest(true);
  }

  /**
   * Returns the next request if it has fully arrived and memory is available for it, or null
   * otherwise.
   */
  @Nullable Request tryNext() throws IOException, InterruptedException {
    if (!input.tryFill(headers.requestBytes())) {
      return null;
    }
    int totalBytes = requestLength();
    return totalBytes > 0 && input.tryFill(totalBytes) ? readRequest(false) : null;
  }

  /**
   * Returns whether the buffer holds the beginning of a request and has room for the rest, so that
   * {@link #tryNext} can read the request later. If the result is true, this method starts a
   * timeout within which the client must send the rest.
   */
  boolean awaitsRemainder() {
    int arrived = input.buffered();
    boolean awaits =
        arrived > 0
            && arrived
                < (arrived < headers.requestBytes() ? headers.requestBytes() : requestLength());
    if (awaits && !timerStarted) {
      timerStarted = true;
      receiveTimeout.start(0);
    }
    return awaits;
  }

  /**
   * Returns the total length of the request whose header is in the buffer. Returns 0 if the header
   * is invalid or the request does not fit into the buffer.
   */
  private int requestLength() {
    ByteBuffer header = input.bytes();
    int begin = header.position();
    long payload = payloadLength(header, begin);
    int headerBytes = headers.requestBytes();
    return header.getInt(begin) == magic()
            && payload >= 0
            && payload <= ConnectionInputBuffer.BUFFER_BYTES - headerBytes
        ? headerBytes + (int) payload
        : 0;
  }

  /**
   * Consumes the request whose header is in the buffer.
   *
   * @param mayWait whether to wait for memory; if false and no memory is available, the request
   *     stays in the buffer
   */
  private @Nullable Request readRequest(boolean mayWait) throws IOException, InterruptedException {
    if (timerStarted) {
      timerStarted = false;
      receiveTimeout.stop();
    }
    ByteBuffer header = input.bytes();
    int begin = header.position();
    int magic = header.getInt();
    boolean extended = headers == HeaderFormat.EXTENDED;
    if (magic != magic()) {
      throw new ProtocolViolation("invalid request magic 0x%08x".formatted(magic));
    }
    long payload = payloadLength(header, begin);
    int flags = Short.toUnsignedInt(header.getShort());
    int type = Short.toUnsignedInt(header.getShort());
    var request =
        new Request(
            extended && type == NbdProtocolConstants.CMD_WRITE
                ? flags & ~NbdProtocolConstants.CMD_FLAG_PAYLOAD_LEN
                : flags,
            type,
            header.getLong(),
            header.getLong(),
            length(header, begin + 24));
    header.position(begin + headers.requestBytes());
    if (type == NbdProtocolConstants.CMD_DISC) {
      return request;
    }
    RequestError fault = validator.check(request);
    if (fault != null) {
      if (payload != 0) {
        skip(payload);
      }
      return request.withFault(fault);
    }
    int bytes = bufferBytesFor(request);
    if (bytes == 0) {
      return request;
    }
    int reserved = AlignedBuffers.sizeFor(bytes);
    if (!share.tryAcquire(reserved)) {
      if (!mayWait) {
        header.position(begin);
        return null;
      }
      share.acquire(reserved);
    }
    return request.type() == NbdProtocolConstants.CMD_WRITE
        ? readWritePayload(request, reserved)
        : request.withPayload(null, reserved);
  }

  private int magic() {
    return headers == HeaderFormat.EXTENDED
        ? NbdProtocolConstants.EXTENDED_REQUEST_MAGIC
        : NbdProtocolConstants.REQUEST_MAGIC;
  }

  /**
   * Returns the unsigned payload length of the request whose header starts at the given position.
   * Extended headers require a flag on requests with a payload, but QEMU omits the flag on writes.
   * A write is therefore always assumed to have a payload.
   */
  private long payloadLength(ByteBuffer header, int at) {
    boolean hasPayload =
        header.getShort(at + 6) == NbdProtocolConstants.CMD_WRITE
            || (headers == HeaderFormat.EXTENDED
                && (header.getShort(at + 4) & NbdProtocolConstants.CMD_FLAG_PAYLOAD_LEN) != 0);
    return hasPayload ? length(header, at + 24) : 0;
  }

  private long length(ByteBuffer header, int at) {
    return headers == HeaderFormat.EXTENDED
        ? header.getLong(at)
        : Integer.toUnsignedLong(header.getInt(at));
  }

  private static int bufferBytesFor(Request request) {
    return switch (request.type()) {
      case NbdProtocolConstants.CMD_WRITE, NbdProtocolConstants.CMD_READ -> (int) request.length();
      case NbdProtocolConstants.CMD_CACHE ->
          (int) Math.min(request.length(), NbdCommandExecutor.CACHE_STEP_BYTES);
      default -> 0;
    };
  }

  private boolean awaitHeader() throws IOException {
    if (!input.await(1)) {
      return false;
    }
    if (input.buffered() < headers.requestBytes()) {
      receiveTimeout.start(0);
      input.require(headers.requestBytes());
      receiveTimeout.stop();
    }
    return true;
  }

  private Request readWritePayload(Request request, int reserved) throws IOException {
    int length = (int) request.length();
    ByteBuffer payload = null;
    boolean complete = false;
    try {
      payload = tryAllocate(length);
      if (payload == null) {
        skip(length);
        return request.withFault(RequestError.outOfMemory(client));
      }
      if (input.buffered() < length) {
        receiveTimeout.start(length);
        input.readFully(payload);
        receiveTimeout.stop();
      } else {
        input.readFully(payload);
      }
      complete = true;
      return request.withPayload(payload.flip(), reserved);
    } finally {
      if (!complete) {
        share.release(reserved);
        if (payload != null) {
          buffers.release(payload);
        }
      }
    }
  }

  private @Nullable ByteBuffer tryAllocate(int length) {
    try {
      return buffers.acquire(length);
    } catch (OutOfMemoryError e) {
      return null;
    }
  }

  private void skip(long length) throws IOException {
    if (Long.compareUnsigned(length, (long) MAX_SKIP_FACTOR * validator.maxRequestBytes()) > 0) {
      throw new ProtocolViolation(
          "a request with %s bytes of data is too large".formatted(Long.toUnsignedString(length)));
    }
    receiveTimeout.start(length);
    input.skip(length);
    receiveTimeout.stop();
  }
}
