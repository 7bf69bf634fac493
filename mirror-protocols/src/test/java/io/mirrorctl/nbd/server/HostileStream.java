package io.mirrorctl.nbd.server;

import static com.google.common.base.Preconditions.checkState;

import com.google.common.io.ByteArrayDataOutput;
import com.google.common.io.ByteStreams;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.RawClient;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Random;

/**
 * A client's byte stream, generated from a seed and ranging from valid to garbage. The stream also
 * lists the device changes that a server is permitted to make for it.
 */
public final class HostileStream {
  private static final int[] OPTIONS = {
    NbdProtocolConstants.OPT_EXPORT_NAME,
    NbdProtocolConstants.OPT_LIST,
    NbdProtocolConstants.OPT_PEEK_EXPORT,
    NbdProtocolConstants.OPT_STARTTLS,
    NbdProtocolConstants.OPT_INFO,
    NbdProtocolConstants.OPT_GO,
    NbdProtocolConstants.OPT_STRUCTURED_REPLY,
    NbdProtocolConstants.OPT_LIST_META_CONTEXT,
    NbdProtocolConstants.OPT_SET_META_CONTEXT,
    NbdProtocolConstants.OPT_EXTENDED_HEADERS
  };

  private final Random random;
  private final byte[] bytes;
  private final boolean wellFormed;
  private final List<StrictDevice.Change> permitted;
  private int requests;

  public HostileStream(long seed) {
    random = new Random(seed);
    switch (random.nextInt(10)) {
      case 0 -> {
        bytes = randomBytes(random.nextInt(200));
        permitted = List.of();
        wellFormed = false;
      }
      case 1, 2 -> {
        bytes = mutated(concat(clientFlags(), options()));
        permitted = List.of();
        wellFormed = false;
      }
      default -> {
        byte[] transmission = requests();
        wellFormed = random.nextBoolean();
        if (wellFormed) {
          transmission =
              concat(
                  transmission,
                  RawClient.request(0, NbdProtocolConstants.CMD_DISC, requests, 0, 0));
        } else {
          transmission = mutated(transmission);
        }
        bytes = concat(beforeRequests(), transmission);
        permitted = changesIn(transmission);
      }
    }
  }

  /** Returns garbage of random length that begins like a TLS handshake record. */
  public static byte[] likeTls(long seed) {
    var random = new Random(seed);
    byte[] data = new byte[random.nextInt(400)];
    random.nextBytes(data);
    byte[] start = {
      22, 3, 1, 0, (byte) random.nextInt(256), 1, 0, 0, (byte) random.nextInt(256), 3, 3
    };
    System.arraycopy(
        start, 0, data, 0, Math.min(random.nextInt(12), Math.min(start.length, data.length)));
    return data;
  }

  public byte[] bytes() {
    return bytes.clone();
  }

  /** Returns whether the stream is well-formed, so that every request must be answered. */
  public boolean isWellFormed() {
    return wellFormed;
  }

  /**
   * Returns the number of requests in a well-formed stream, excluding the disconnect request. The
   * cookies count from 0.
   */
  public int requestCount() {
    return requests;
  }

  /** Returns the changes that a server makes if it executes the whole stream. */
  public List<StrictDevice.Change> permitted() {
    return permitted;
  }

  private byte[] randomBytes(int length) {
    byte[] data = new byte[length];
    random.nextBytes(data);
    return data;
  }

  private static byte[] clientFlags() {
    return RawClient.bytes(out -> out.writeInt(RawClient.BOTH_FLAGS));
  }

  private static void option(ByteArrayDataOutput out, int option, byte[] data) {
    out.writeLong(NbdProtocolConstants.OPTION_MAGIC);
    out.writeInt(option);
    out.writeInt(data.length);
    out.write(data);
  }

  private static byte[] toTransmission(int headers) {
    return RawClient.bytes(out -> {
      option(out, headers, new byte[0]);
      option(out, NbdProtocolConstants.OPT_SET_META_CONTEXT, contextData());
      option(
          out,
          NbdProtocolConstants.OPT_GO,
          RawClient.goData("", NbdProtocolConstants.INFO_BLOCK_SIZE));
    });
  }

  /** Returns the bytes that a client sends before its first request. */
  public static byte[] beforeRequests() {
    return concat(clientFlags(), toTransmission(NbdProtocolConstants.OPT_STRUCTURED_REPLY));
  }

  /** Works like {@link #beforeRequests}, but negotiates extended headers. */
  public static byte[] beforeExtendedRequests() {
    return concat(clientFlags(), toTransmission(NbdProtocolConstants.OPT_EXTENDED_HEADERS));
  }

  private static byte[] contextData() {
    return RawClient.bytes(out -> {
      RawClient.string(out, "");
      out.writeInt(1);
      RawClient.string(out, NbdProtocolConstants.CONTEXT_BASE_ALLOCATION);
    });
  }

  private byte[] options() {
    ByteArrayDataOutput out = ByteStreams.newDataOutput();
    for (int i = random.nextInt(6); i >= 0; i--) {
      byte[] data =
          switch (random.nextInt(4)) {
            case 0 -> new byte[0];
            case 1 -> contextData();
            case 2 ->
                RawClient.goData(
                    "", NbdProtocolConstants.INFO_BLOCK_SIZE, NbdProtocolConstants.INFO_NAME);
            default -> randomBytes(random.nextInt(60));
          };
      option(out, OPTIONS[random.nextInt(OPTIONS.length)], data);
    }
    return out.toByteArray();
  }

  private byte[] requests() {
    ByteArrayDataOutput out = ByteStreams.newDataOutput();
    int count = 1 + random.nextInt(12);
    for (int i = 0; i < count; i++) {
      boolean sane = random.nextInt(5) > 0;
      int type = sane ? random.nextInt(8) : random.nextInt(1 << 16);
      if (type == NbdProtocolConstants.CMD_DISC) {
        type = NbdProtocolConstants.CMD_FLUSH;
      }
      int flags = random.nextInt(4) > 0 ? random.nextInt(2) : random.nextInt(1 << 16);
      long offset = 512L * random.nextInt(StrictDevice.SIZE / 512 + 2);
      long length = 512L * random.nextInt(type == NbdProtocolConstants.CMD_WRITE ? 8 : 300);
      if (!sane) {
        offset = random.nextLong();
        length =
            type == NbdProtocolConstants.CMD_WRITE
                ? random.nextInt(5000)
                : random.nextInt() & 0xffffffffL;
      }
      out.write(RawClient.request(flags, type, requests++, offset, length));
      if (type == NbdProtocolConstants.CMD_WRITE) {
        out.write(randomBytes((int) length));
      }
    }
    return out.toByteArray();
  }

  private byte[] mutated(byte[] original) {
    byte[] result = original.clone();
    for (int i = random.nextInt(4); i >= 0 && result.length > 0; i--) {
      int at = random.nextInt(result.length);
      switch (random.nextInt(5)) {
        case 0 -> result = Arrays.copyOf(result, at);
        case 1 -> {
          byte[] tail = Arrays.copyOfRange(result, at, result.length);
          result = concat(Arrays.copyOf(result, at), randomBytes(random.nextInt(40)), tail);
        }
        default -> result[at] = (byte) random.nextInt();
      }
    }
    return result;
  }

  private static byte[] concat(byte[]... parts) {
    ByteArrayDataOutput out = ByteStreams.newDataOutput();
    for (byte[] part : parts) {
      out.write(part);
    }
    return out.toByteArray();
  }

  /**
   * Parses the transmission phase request by request, and returns the changes that the requests
   * specify.
   */
  public static List<StrictDevice.Change> changesIn(byte[] transmission) {
    return changesIn(transmission, false);
  }

  /** Works like {@link #changesIn(byte[])}, with or without extended headers. */
  public static List<StrictDevice.Change> changesIn(byte[] transmission, boolean extended) {
    List<StrictDevice.Change> changes = new ArrayList<>();
    ByteBuffer in = ByteBuffer.wrap(transmission);
    int bytes =
        extended ? NbdProtocolConstants.EXTENDED_REQUEST_BYTES : NbdProtocolConstants.REQUEST_BYTES;
    int magic =
        extended ? NbdProtocolConstants.EXTENDED_REQUEST_MAGIC : NbdProtocolConstants.REQUEST_MAGIC;
    while (in.remaining() >= bytes && in.getInt() == magic) {
      int flags = Short.toUnsignedInt(in.getShort());
      int type = Short.toUnsignedInt(in.getShort());
      in.getLong();
      long offset = in.getLong();
      long length = extended ? in.getLong() : Integer.toUnsignedLong(in.getInt());
      if (type == NbdProtocolConstants.CMD_DISC) {
        break;
      }
      ByteBuffer data = ByteBuffer.allocate(0);
      boolean hasData =
          type == NbdProtocolConstants.CMD_WRITE
              || (extended && (flags & NbdProtocolConstants.CMD_FLAG_PAYLOAD_LEN) != 0);
      if (hasData) {
        if (length < 0 || length > in.remaining()) {
          break;
        }
        data = in.slice(in.position(), (int) length);
        in.position(in.position() + (int) length);
      }
      if (extended && type == NbdProtocolConstants.CMD_WRITE) {
        flags &= ~NbdProtocolConstants.CMD_FLAG_PAYLOAD_LEN;
      }
      if (isChange(flags, type) && isInside(offset, length)) {
        add(changes, type, offset, length, (flags & NbdProtocolConstants.CMD_FLAG_FUA) != 0, data);
      }
    }
    return changes;
  }

  private static boolean isChange(int flags, int type) {
    int known =
        switch (type) {
          case NbdProtocolConstants.CMD_WRITE, NbdProtocolConstants.CMD_TRIM ->
              NbdProtocolConstants.CMD_FLAG_FUA;
          case NbdProtocolConstants.CMD_WRITE_ZEROES ->
              NbdProtocolConstants.CMD_FLAG_FUA
                  | NbdProtocolConstants.CMD_FLAG_NO_HOLE
                  | NbdProtocolConstants.CMD_FLAG_FAST_ZERO;
          default -> -1;
        };
    return known != -1 && (flags & ~known) == 0;
  }

  private static boolean isInside(long offset, long length) {
    return offset >= 0
        && length >= 0
        && offset <= StrictDevice.SIZE
        && length <= StrictDevice.SIZE - offset
        && offset % StrictDevice.BLOCK == 0
        && length % StrictDevice.BLOCK == 0;
  }

  private static void add(
      List<StrictDevice.Change> changes,
      int type,
      long offset,
      long length,
      boolean durable,
      ByteBuffer data) {
    if (length > 0) {
      checkState(type != NbdProtocolConstants.CMD_WRITE || length <= 64 << 10, "a write in pieces");
      changes.add(
          new StrictDevice.Change(
              type,
              offset,
              length,
              durable,
              type == NbdProtocolConstants.CMD_WRITE ? data.hashCode() : 0));
    }
  }
}
