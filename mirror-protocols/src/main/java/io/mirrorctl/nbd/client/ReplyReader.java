package io.mirrorctl.nbd.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.core.block.BlockDevice.Extent;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.net.ProtocolViolation;
import java.io.IOException;
import java.nio.ByteBuffer;

/**
 * A parser that decodes a server's stream of replies and validates every field.
 *
 * <p>The parser accepts input in fragments of any size. Completed replies are reported to {@link
 * Requests}. The parser validates every length field before using it. The only buffer that it sizes
 * from a length field holds the text of an error, which is limited to {@link
 * NbdProtocolConstants#MAX_STRING} bytes. After an exception the stream is unusable.
 *
 * <p>Threading: confined to one thread.
 */
final class ReplyReader {
  /**
   * The maximum size of an error chunk: a message of up to 4096 bytes, and at most 14 bytes of
   * other fields.
   */
  private static final int MAX_ERROR_CHUNK = NbdProtocolConstants.MAX_STRING + 14;

  /**
   * The maximum size of a block status chunk. A chunk of this size holds the maximum number of
   * extents that the protocol recommends.
   */
  private static final int MAX_STATUS_CHUNK = 4 + 8 * (1 << 20);

  private static final int EXTENT_BYTES = 8;

  private static final ByteBuffer ZEROES = ByteBuffer.allocateDirect(64 << 10).asReadOnlyBuffer();

  /** The requests that are waiting for a reply. */
  interface Requests {
    /** Returns the pending request that has the given cookie. */
    NbdRequest findPending(long cookie) throws ProtocolViolation;

    /** Called when the reply to a request is complete. */
    void onReply(long cookie, NbdRequest request) throws IOException;
  }

  private enum Expecting {
    HEADER,
    OFFSET_OF_DATA,
    DATA,
    HOLE,
    ERROR,
    CONTEXT,
    EXTENTS
  }

  private final NegotiatedExport export;
  private final Requests requests;

  private Expecting expecting = Expecting.HEADER;
  private NbdRequest request;
  private long cookie;
  private int chunkType;
  private int chunkLength;
  private boolean lastChunk;
  private ByteBuffer sink;
  private int extentsLeft;
  private long extentsEnd;

  ReplyReader(NegotiatedExport export, Requests requests) {
    this.export = export;
    this.requests = requests;
  }

  /**
   * Consumes as much of the buffer as possible. A few bytes of an incomplete header might remain in
   * the buffer.
   *
   * @throws ProtocolViolation if the bytes are not a valid reply to a pending request
   * @throws DeviceException if the server reports that it is shutting down
   */
  void consume(ByteBuffer in) throws IOException {
    boolean more;
    do {
      more = step(in);
    } while (more);
  }

  /**
   * If the next bytes are a large read payload, returns a buffer that can be filled directly from
   * the socket. Returns null if the next bytes must go through {@link #consume}. Call {@link
   * #onDirectRead} after filling the buffer partly or completely.
   */
  ByteBuffer directSink() {
    boolean worthIt = expecting == Expecting.DATA && sink.isDirect() && sink.remaining() >= 4096;
    return worthIt ? sink : null;
  }

  /** Reports that bytes were read into the {@link #directSink}. */
  void onDirectRead() throws IOException {
    if (!sink.hasRemaining()) {
      finishData();
    }
  }

  private boolean step(ByteBuffer in) throws IOException {
    return switch (expecting) {
      case HEADER -> parseHeader(in);
      case OFFSET_OF_DATA -> in.remaining() >= 8 && startData(in.getLong());
      case DATA -> copyData(in);
      case HOLE -> in.remaining() >= 12 && fillHole(in.getLong(), in.getInt());
      case ERROR -> in.remaining() >= chunkLength && parseErrorChunk(in);
      case CONTEXT -> in.remaining() >= 4 && startExtents(in.getInt());
      case EXTENTS -> in.remaining() >= EXTENT_BYTES && parseExtent(in);
    };
  }

  // ---- headers -----------------------------------------------------------------------------

  private boolean parseHeader(ByteBuffer in) throws IOException {
    if (in.remaining() < 4) {
      return false;
    }
    int magic = in.getInt(in.position());
    if (magic == NbdProtocolConstants.SIMPLE_REPLY_MAGIC) {
      return in.remaining() >= NbdProtocolConstants.SIMPLE_REPLY_BYTES && parseSimpleReply(in);
    }
    if (magic == NbdProtocolConstants.STRUCTURED_REPLY_MAGIC && export.structuredReplies()) {
      return in.remaining() >= NbdProtocolConstants.STRUCTURED_REPLY_BYTES && parseChunkHeader(in);
    }
    throw new ProtocolViolation("invalid reply magic 0x%08x".formatted(magic));
  }

  private boolean parseSimpleReply(ByteBuffer in) throws IOException {
    in.getInt();
    int error = in.getInt();
    selectRequest(in.getLong());
    lastChunk = true;
    int command = request.wireCommand();
    if (command == NbdProtocolConstants.CMD_READ && export.structuredReplies()) {
      throw new ProtocolViolation(
          "received a simple reply to a read although structured replies were negotiated");
    }
    if (error != 0) {
      handleServerError(error, "");
      finishChunk();
    } else if (command == NbdProtocolConstants.CMD_READ) {
      request.recordChunk(request.offset, request.length);
      sink = request.sink(0, request.length);
      expecting = Expecting.DATA;
    } else if (command == NbdProtocolConstants.CMD_BLOCK_STATUS) {
      throw new ProtocolViolation("received a simple reply to a block status request");
    } else {
      finishChunk();
    }
    return true;
  }

  private boolean parseChunkHeader(ByteBuffer in) throws IOException {
    in.getInt();
    int flags = in.getShort();
    chunkType = in.getShort() & 0xffff;
    selectRequest(in.getLong());
    chunkLength = in.getInt();
    lastChunk = (flags & NbdProtocolConstants.REPLY_FLAG_DONE) != 0;
    if ((chunkType & NbdProtocolConstants.REPLY_TYPE_FLAG_ERROR) != 0) {
      int minLength = chunkType == NbdProtocolConstants.REPLY_TYPE_ERROR_OFFSET ? 14 : 6;
      checkChunk(chunkLength >= minLength && chunkLength <= MAX_ERROR_CHUNK);
      expecting = Expecting.ERROR;
      return true;
    }
    int command = request.wireCommand();
    switch (chunkType) {
      case NbdProtocolConstants.REPLY_TYPE_NONE -> {
        checkChunk(chunkLength == 0 && lastChunk);
        finishChunk();
      }
      case NbdProtocolConstants.REPLY_TYPE_OFFSET_DATA -> {
        checkChunk(
            command == NbdProtocolConstants.CMD_READ
                && chunkLength > 8
                && chunkLength - 8 <= request.length);
        expecting = Expecting.OFFSET_OF_DATA;
      }
      case NbdProtocolConstants.REPLY_TYPE_OFFSET_HOLE -> {
        checkChunk(command == NbdProtocolConstants.CMD_READ && chunkLength == 12);
        expecting = Expecting.HOLE;
      }
      case NbdProtocolConstants.REPLY_TYPE_BLOCK_STATUS -> {
        checkChunk(
            command == NbdProtocolConstants.CMD_BLOCK_STATUS
                && chunkLength >= 4 + EXTENT_BYTES
                && chunkLength <= MAX_STATUS_CHUNK
                && (chunkLength - 4) % EXTENT_BYTES == 0);
        expecting = Expecting.CONTEXT;
      }
      default -> checkChunk(false);
    }
    return true;
  }

  private void selectRequest(long newCookie) throws ProtocolViolation {
    cookie = newCookie;
    request = requests.findPending(newCookie);
  }

  private void checkChunk(boolean valid) throws ProtocolViolation {
    if (!valid) {
      throw new ProtocolViolation(
          "received a chunk of type %d and %s bytes, which is invalid in reply to a %s"
              .formatted(chunkType, Integer.toUnsignedString(chunkLength), request));
    }
  }

  // ---- chunk payloads ----------------------------------------------------------------------

  private boolean startData(long offset) throws ProtocolViolation {
    int size = chunkLength - 8;
    request.recordChunk(offset, size);
    sink = request.sink((int) (offset - request.offset), size);
    expecting = Expecting.DATA;
    return true;
  }

  private boolean copyData(ByteBuffer in) throws IOException {
    int n = Math.min(in.remaining(), sink.remaining());
    if (n == 0) {
      return false;
    }
    sink.put(in.slice(in.position(), n));
    in.position(in.position() + n);
    if (!sink.hasRemaining()) {
      finishData();
    }
    return true;
  }

  private void finishData() throws IOException {
    sink = null;
    finishChunk();
  }

  private boolean fillHole(long offset, int size) throws IOException {
    long length = Integer.toUnsignedLong(size);
    request.recordChunk(offset, length);
    ByteBuffer into = request.sink((int) (offset - request.offset), (int) length);
    while (into.hasRemaining()) {
      into.put(ZEROES.slice(0, Math.min(into.remaining(), ZEROES.capacity())));
    }
    finishChunk();
    return true;
  }

  private boolean parseErrorChunk(ByteBuffer in) throws IOException {
    ByteBuffer chunk = in.slice(in.position(), chunkLength);
    in.position(in.position() + chunkLength);
    int error = chunk.getInt();
    int textLength = chunk.getShort() & 0xffff;
    int trailerBytes = chunkType == NbdProtocolConstants.REPLY_TYPE_ERROR_OFFSET ? 8 : 0;
    checkChunk(
        error != 0
            && textLength <= NbdProtocolConstants.MAX_STRING
            && textLength <= chunk.remaining() - trailerBytes);
    byte[] text = new byte[textLength];
    chunk.get(text);
    String place = "";
    if (chunkType == NbdProtocolConstants.REPLY_TYPE_ERROR_OFFSET) {
      long offset = chunk.getLong();
      long end = request.offset + Math.max(1, request.length);
      checkChunk(offset >= request.offset && offset < end);
      place = " at byte " + offset;
    }
    String serverMessage =
        textLength == 0 ? "" : ": " + HandshakeOptionChannel.printable(new String(text, UTF_8));
    handleServerError(error, place + serverMessage);
    finishChunk();
    return true;
  }

  private boolean startExtents(int context) throws ProtocolViolation {
    if (export.allocationContext().isEmpty() || context != export.allocationContext().getAsInt()) {
      throw new ProtocolViolation("received extents for a context that was not negotiated");
    }
    request.startExtents();
    extentsLeft = (chunkLength - 4) / EXTENT_BYTES;
    extentsEnd = 0;
    expecting = Expecting.EXTENTS;
    return true;
  }

  private boolean parseExtent(ByteBuffer in) throws IOException {
    long length = Integer.toUnsignedLong(in.getInt());
    int state = in.getInt();
    if (length == 0 || extentsEnd >= request.length) {
      throw new ProtocolViolation("received extents that are empty or beyond the requested range");
    }
    // The last extent may extend beyond the end of the range.
    long clippedLength = Math.min(length, request.length - extentsEnd);
    extentsEnd += clippedLength;
    request.addExtent(
        new Extent(
            clippedLength,
            (state & NbdProtocolConstants.STATE_HOLE) != 0,
            (state & NbdProtocolConstants.STATE_ZERO) != 0));
    if (--extentsLeft == 0) {
      finishChunk();
    }
    return true;
  }

  // ---- completion --------------------------------------------------------------------------

  private void finishChunk() throws IOException {
    expecting = Expecting.HEADER;
    NbdRequest ended = request;
    request = null;
    if (!lastChunk) {
      return;
    }
    if (!ended.hasServerError()) {
      if (ended.wireCommand() == NbdProtocolConstants.CMD_READ && !ended.isReadComplete()) {
        throw new ProtocolViolation("the answer to a " + ended + " has gaps");
      }
      if (ended.wireCommand() == NbdProtocolConstants.CMD_BLOCK_STATUS && ended.extents() == null) {
        throw new ProtocolViolation("the answer to a " + ended + " has no extents");
      }
    }
    requests.onReply(cookie, ended);
  }

  private void handleServerError(int error, String details) throws DeviceException {
    if (error == NbdProtocolConstants.ESHUTDOWN) {
      throw new DeviceException(IoFailure.GONE, "the server is shutting down" + details);
    }
    request.recordServerError(
        new NbdRequest.Failure(
            failureKind(error), "the server says " + errorName(error) + details));
  }

  private static IoFailure failureKind(int error) {
    return switch (error) {
      case NbdProtocolConstants.EPERM -> IoFailure.READ_ONLY;
      case NbdProtocolConstants.EIO -> IoFailure.MEDIUM;
      case NbdProtocolConstants.EINVAL -> IoFailure.INVALID;
      case NbdProtocolConstants.ENOSPC -> IoFailure.NO_SPACE;
      case NbdProtocolConstants.ENOTSUP -> IoFailure.NOT_SUPPORTED;
      default -> IoFailure.OTHER;
    };
  }

  private static String errorName(int error) {
    return switch (error) {
      case NbdProtocolConstants.EPERM -> "EPERM (not permitted)";
      case NbdProtocolConstants.EIO -> "EIO (input/output error)";
      case NbdProtocolConstants.ENOMEM -> "ENOMEM (out of memory)";
      case NbdProtocolConstants.EINVAL -> "EINVAL (invalid request)";
      case NbdProtocolConstants.ENOSPC -> "ENOSPC (no space left)";
      case NbdProtocolConstants.EOVERFLOW -> "EOVERFLOW (too large)";
      case NbdProtocolConstants.ENOTSUP -> "ENOTSUP (not supported)";
      default -> "error " + Integer.toUnsignedString(error);
    };
  }
}
