package io.mirrorctl.iscsi;

import io.mirrorctl.iscsi.PduConstants.Digest;
import io.mirrorctl.net.ConnectionInputBuffer;
import io.mirrorctl.net.MessageTransferTimeout;
import io.mirrorctl.net.ProtocolViolation;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Arrays;
import org.jspecify.annotations.Nullable;

/**
 * A reader of iSCSI PDUs from a stream. The caller first reads a PDU's header. It must then consume
 * or discard that PDU's data before reading the next PDU.
 *
 * <p>Threading: used by one thread at a time.
 */
final class PduReader {
  /** The type of the additional header segment that holds the rest of a long CDB. */
  private static final int EXTENDED_CDB = 1;

  private final ConnectionInputBuffer input;
  private final MessageTransferTimeout stallTimeout;
  private final ByteBuffer header = ByteBuffer.allocate(PduConstants.HEADER_BYTES);
  private final Digest digest = new Digest();

  private boolean headerDigest;
  private boolean dataDigest;
  private int maxSegmentBytes = IscsiOperationalParameters.DEFAULT_SEGMENT_BYTES;

  /** The additional header segments of the current PDU. */
  private byte[] ahs = {};

  /** The data length of the current PDU. */
  private int length;

  /**
   * Creates a reader.
   *
   * @param stallTimeout the timeout for a PDU that has started to arrive
   */
  PduReader(ConnectionInputBuffer input, MessageTransferTimeout stallTimeout) {
    this.input = input;
    this.stallTimeout = stallTimeout;
  }

  /** Applies the negotiated parameters to all PDUs after the login. */
  void applyLoginParameters(LoginParameters parameters) {
    headerDigest = parameters.headerDigest();
    dataDigest = parameters.dataDigest();
    maxSegmentBytes = parameters.segmentToTarget();
  }

  /** Returns whether at least the beginning of another PDU has arrived. */
  boolean hasBufferedInput() {
    return input.buffered() > 0;
  }

  /**
   * Waits for the header of the next PDU. Returns false if the stream ends before the header
   * begins.
   *
   * @throws ProtocolViolation if the header is invalid
   */
  boolean next() throws IOException {
    if (input.buffered() < PduConstants.HEADER_BYTES) {
      if (!input.await(1)) {
        return false;
      }
      stallTimeout.start(0);
      input.require(PduConstants.HEADER_BYTES);
    }
    readHeader();
    stallTimeout.stop();
    return true;
  }

  /** Reads the next header if the whole PDU has arrived. */
  boolean tryNext() throws IOException {
    if (!input.tryFill(PduConstants.HEADER_BYTES)) {
      return false;
    }
    ByteBuffer bytes = input.bytes();
    int at = bytes.position();
    int data = bytes.getInt(at + PduConstants.TOTAL_AHS_LENGTH) & 0xffffff;
    int whole =
        PduConstants.HEADER_BYTES
            + ahsBytes(bytes.get(at + PduConstants.TOTAL_AHS_LENGTH))
            + wireBytes(data);
    if (headerDigest) {
      whole += Digest.BYTES;
    }
    if (whole > ConnectionInputBuffer.BUFFER_BYTES || !input.tryFill(whole)) {
      return false;
    }
    readHeader();
    return true;
  }

  private static int ahsBytes(byte words) {
    return Integer.BYTES * Byte.toUnsignedInt(words);
  }

  /**
   * Returns the size on the wire of a data segment of the given length, including padding and
   * digest.
   */
  private int wireBytes(int data) {
    return data == 0 ? 0 : data + PduConstants.padding(data) + (dataDigest ? Digest.BYTES : 0);
  }

  private void readHeader() throws IOException {
    input.bytes().get(header.array());
    length = header.getInt(PduConstants.TOTAL_AHS_LENGTH) & 0xffffff;
    int ahsLength = ahsBytes(header.get(PduConstants.TOTAL_AHS_LENGTH));
    if (ahsLength > 0) {
      input.require(ahsLength);
      ahs = new byte[ahsLength];
      input.bytes().get(ahs);
    } else if (ahs.length > 0) {
      ahs = new byte[0];
    }
    if (headerDigest) {
      input.require(Digest.BYTES);
      int expectedDigest = digest.add(header).add(ByteBuffer.wrap(ahs)).finish();
      if (input.bytes().getInt() != expectedDigest) {
        throw new ProtocolViolation("the header digest is wrong");
      }
    }
    if (length > maxSegmentBytes) {
      throw new ProtocolViolation(
          "received a PDU with %d bytes of data, but the limit is %d"
              .formatted(length, maxSegmentBytes));
    }
  }

  int opcode() {
    return header.get(0) & PduConstants.OPCODE_MASK;
  }

  boolean isImmediate() {
    return (header.get(0) & PduConstants.IMMEDIATE) != 0;
  }

  int flags() {
    return Byte.toUnsignedInt(header.get(PduConstants.FLAGS));
  }

  boolean has(int flag) {
    return (flags() & flag) != 0;
  }

  int u8(int at) {
    return Byte.toUnsignedInt(header.get(at));
  }

  int u16(int at) {
    return Short.toUnsignedInt(header.getShort(at));
  }

  int u32(int at) {
    return header.getInt(at);
  }

  long u64(int at) {
    return header.getLong(at);
  }

  /** Returns a copy of the header, to be sent back to the initiator. */
  byte[] header() {
    return header.array().clone();
  }

  /** Returns the CDB of a command, including any extension from an additional header segment. */
  byte[] cdb() {
    byte[] cdb = Arrays.copyOfRange(header.array(), PduConstants.CDB, PduConstants.HEADER_BYTES);
    if (ahs.length < 4 || ahs[2] != EXTENDED_CDB) {
      return cdb;
    }
    int rest = Math.min((ahs[0] & 0xff) << 8 | (ahs[1] & 0xff), ahs.length - 3) - 1;
    byte[] all = Arrays.copyOf(cdb, cdb.length + Math.max(0, rest));
    System.arraycopy(ahs, 4, all, cdb.length, all.length - cdb.length);
    return all;
  }

  /** Returns the length of the PDU's data. */
  int length() {
    return length;
  }

  /**
   * Returns all data of the PDU, or null if the data digest is wrong. Use this method only for PDUs
   * with little data.
   */
  @Nullable ByteBuffer data() throws IOException {
    return data(length);
  }

  /**
   * Returns at most the given number of data bytes and discards the rest. Returns null if the data
   * digest is wrong.
   */
  @Nullable ByteBuffer data(int maxBytes) throws IOException {
    ByteBuffer data = ByteBuffer.allocate(Math.min(maxBytes, length));
    return readData(data) ? data.flip() : null;
  }

  /** Discards the data, and returns whether its digest is correct. */
  boolean skipData() throws IOException {
    return readData(ByteBuffer.allocate(0));
  }

  /**
   * Reads the data into the remaining space of a buffer, and discards whatever does not fit.
   *
   * @return whether the data digest is correct
   */
  boolean readData(ByteBuffer into) throws IOException {
    if (length == 0) {
      return true;
    }
    boolean mayBlock = input.buffered() < wireBytes(length);
    if (mayBlock) {
      stallTimeout.start(length);
    }
    int begin = into.position();
    int fits = Math.min(into.remaining(), length);
    int limit = into.limit();
    input.readFully(into.limit(begin + fits));
    if (dataDigest) {
      digest.add(into.duplicate().position(begin));
    }
    into.limit(limit);
    skip(length - fits + PduConstants.padding(length));
    boolean intact = true;
    if (dataDigest) {
      input.require(Digest.BYTES);
      intact = input.bytes().getInt() == digest.finish();
    }
    if (mayBlock) {
      stallTimeout.stop();
    }
    return intact;
  }

  private void skip(int bytes) throws IOException {
    int left = bytes;
    while (left > 0) {
      input.require(1);
      ByteBuffer buffered = input.bytes();
      int step = Math.min(left, buffered.remaining());
      if (dataDigest) {
        digest.add(buffered.slice(buffered.position(), step));
      }
      buffered.position(buffered.position() + step);
      left -= step;
    }
  }
}
