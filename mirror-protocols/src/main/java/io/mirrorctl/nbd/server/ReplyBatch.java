package io.mirrorctl.nbd.server;

import com.google.common.primitives.ImmutableLongArray;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.server.HandshakeResult.HeaderFormat;
import io.mirrorctl.net.BlockingByteStream;
import io.mirrorctl.net.GatheringWriteBuffer;
import io.mirrorctl.net.OutgoingMessageQueue;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;

/**
 * A batch of outgoing replies that are sent in a single write. Short replies are encoded into one
 * buffer, and read data is sent directly from the buffer that the device filled.
 *
 * <p>Threading: used by one thread at a time.
 */
final class ReplyBatch implements OutgoingMessageQueue.BatchEncoder<NbdRequestResult> {
  /**
   * The maximum space that one reply needs in the staging buffer. The worst case is a sparse read,
   * which has many chunk headers.
   */
  private static final int MAX_STAGED_BYTES = 4096;

  private static final int MAX_TEXT_BYTES = 512;

  private final HeaderFormat headers;
  private final int contextId;
  private final GatheringWriteBuffer out;

  /** The buffer in which {@link #out} collects headers and short replies. */
  private final ByteBuffer staging;

  /**
   * Creates an empty batch.
   *
   * @param headers the negotiated header format
   * @param contextId the ID of base:allocation
   */
  ReplyBatch(HeaderFormat headers, int contextId, AlignedBuffers memory) {
    this.out = new GatheringWriteBuffer(memory);
    this.staging = out.staging();
    this.headers = headers;
    this.contextId = contextId;
  }

  @Override
  public boolean hasRoom() {
    return out.hasRoom(MAX_STAGED_BYTES, ZeroRangeScanner.MAX_RUNS);
  }

  @Override
  public void add(NbdRequestResult reply) {
    switch (reply) {
      case NbdRequestResult.Done done -> encodeSuccess(done.request());
      case NbdRequestResult.Failed failed -> encodeError(failed);
      case NbdRequestResult.Data data -> encodeData(data);
      case NbdRequestResult.BlockStatus status -> encodeBlockStatus(status);
    }
  }

  @Override
  public long bytes() {
    return out.bytes();
  }

  @Override
  public boolean writeTo(BlockingByteStream transport, boolean mayWait) throws IOException {
    return out.writeTo(transport, mayWait);
  }

  @Override
  public void clear() {
    out.clear();
  }

  @Override
  public void close() {
    out.close();
  }

  private void encodeSuccess(Request request) {
    if (headers == HeaderFormat.EXTENDED
        || (headers == HeaderFormat.STRUCTURED
            && request.type() == NbdProtocolConstants.CMD_READ)) {
      putChunkHeader(
          staging,
          request,
          NbdProtocolConstants.REPLY_FLAG_DONE,
          NbdProtocolConstants.REPLY_TYPE_NONE,
          0);
    } else {
      putSimpleHeader(staging, request, 0);
    }
  }

  private void encodeError(NbdRequestResult.Failed failed) {
    RequestError fault = failed.fault();
    if (!headers.supportsChunks()) {
      putSimpleHeader(staging, failed.request(), fault.error());
      return;
    }
    byte[] text = truncateUtf8(fault.text());
    putChunkHeader(
        staging,
        failed.request(),
        NbdProtocolConstants.REPLY_FLAG_DONE,
        NbdProtocolConstants.REPLY_TYPE_ERROR,
        Integer.BYTES + Short.BYTES + text.length);
    staging.putInt(fault.error()).putShort((short) text.length).put(text);
  }

  private void encodeData(NbdRequestResult.Data data) {
    Request request = data.request();
    ByteBuffer payload = data.payload();
    if (!headers.supportsChunks()) {
      putSimpleHeader(staging, request, 0);
      out.addData(payload);
      return;
    }
    var runs = data.runs();
    for (int i = 0; i < runs.size(); i++) {
      NbdRequestResult.Run run = runs.get(i);
      int flags = i == runs.size() - 1 ? NbdProtocolConstants.REPLY_FLAG_DONE : 0;
      long offset = request.offset() + run.start();
      if (run.zero()) {
        encodeHole(request, flags, offset, run.length());
      } else {
        putChunkHeader(
            staging,
            request,
            flags,
            NbdProtocolConstants.REPLY_TYPE_OFFSET_DATA,
            Long.BYTES + run.length());
        staging.putLong(offset);
        out.addData(runs.size() == 1 ? payload : payload.slice(run.start(), run.length()));
      }
    }
  }

  private void encodeHole(Request request, int flags, long offset, int length) {
    putChunkHeader(
        staging,
        request,
        flags,
        NbdProtocolConstants.REPLY_TYPE_OFFSET_HOLE,
        Long.BYTES + Integer.BYTES);
    staging.putLong(offset).putInt(length);
  }

  private void encodeBlockStatus(NbdRequestResult.BlockStatus status) {
    ImmutableLongArray descriptors = status.descriptors();
    boolean extended = headers == HeaderFormat.EXTENDED;
    int payload =
        extended
            ? 2 * Integer.BYTES + descriptors.length() * Long.BYTES
            : Integer.BYTES + descriptors.length() * Integer.BYTES;
    int bytes = payload + NbdProtocolConstants.EXTENDED_REPLY_BYTES;
    boolean isShort = bytes <= MAX_STAGED_BYTES;
    ByteBuffer part = isShort ? staging : ByteBuffer.allocate(bytes);
    int type =
        extended
            ? NbdProtocolConstants.REPLY_TYPE_BLOCK_STATUS_EXT
            : NbdProtocolConstants.REPLY_TYPE_BLOCK_STATUS;
    putChunkHeader(part, status.request(), NbdProtocolConstants.REPLY_FLAG_DONE, type, payload);
    part.putInt(contextId);
    if (extended) {
      part.putInt(descriptors.length() / 2);
      descriptors.forEach(part::putLong);
    } else {
      descriptors.forEach(number -> part.putInt((int) number));
    }
    if (!isShort) {
      out.addData(part.flip());
    }
  }

  private static void putSimpleHeader(ByteBuffer into, Request request, int error) {
    into.putInt(NbdProtocolConstants.SIMPLE_REPLY_MAGIC).putInt(error).putLong(request.cookie());
  }

  private void putChunkHeader(ByteBuffer into, Request request, int flags, int type, int length) {
    boolean extended = headers == HeaderFormat.EXTENDED;
    into.putInt(
            extended
                ? NbdProtocolConstants.EXTENDED_REPLY_MAGIC
                : NbdProtocolConstants.STRUCTURED_REPLY_MAGIC)
        .putShort((short) flags)
        .putShort((short) type)
        .putLong(request.cookie());
    if (extended) {
      into.putLong(request.offset()).putLong(length);
    } else {
      into.putInt(length);
    }
  }

  private static byte[] truncateUtf8(String text) {
    byte[] bytes = text.getBytes(StandardCharsets.UTF_8);
    if (bytes.length <= MAX_TEXT_BYTES) {
      return bytes;
    }
    int end = MAX_TEXT_BYTES;
    while ((bytes[end] & 0xc0) == 0x80) {
      end--;
    }
    return Arrays.copyOf(bytes, end);
  }
}
