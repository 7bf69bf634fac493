package io.mirrorctl.nbd.server;

import io.mirrorctl.nbd.DiskClientIdentity;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NodeIdentity;
import io.mirrorctl.nbd.SessionId;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;

/**
 * A reader for the data of an option, which validates every length.
 *
 * <p>Every method throws {@link Malformed} if the data does not contain the requested value.
 */
final class OptionDataReader {
  private final ByteBuffer data;

  OptionDataReader(ByteBuffer data) {
    this.data = data;
  }

  int u16() throws Malformed {
    require(Short.BYTES, "a 16-bit number");
    return Short.toUnsignedInt(data.getShort());
  }

  /** Reads a count or length. A value that does not fit into an int is rejected as too large. */
  int u32() throws Malformed {
    require(Integer.BYTES, "a 32-bit number");
    int value = data.getInt();
    if (value < 0) {
      throw new Malformed("length %d is beyond the option's data".formatted(value & 0xffffffffL));
    }
    return value;
  }

  /** Reads a string that is preceded by its 32-bit length. */
  String string() throws Malformed {
    return string(u32());
  }

  /** Reads a string of the given length in bytes. */
  String string(int bytes) throws Malformed {
    if (bytes > NbdProtocolConstants.MAX_STRING) {
      throw new Malformed("a string of %d bytes is too long".formatted(bytes));
    }
    require(bytes, "a string");
    ByteBuffer text = data.slice(data.position(), bytes);
    data.position(data.position() + bytes);
    try {
      String string = StandardCharsets.UTF_8.newDecoder().decode(text).toString();
      if (string.indexOf('\0') >= 0) {
        throw new Malformed("a string contains a NUL character");
      }
      return string;
    } catch (CharacterCodingException e) {
      throw new Malformed("a string is not valid UTF-8");
    }
  }

  /** Reads one or more node identities, up to the end of the data. */
  List<NodeIdentity> identities() throws Malformed {
    List<NodeIdentity> all = new ArrayList<>();
    do {
      all.add(identity());
    } while (data.hasRemaining());
    return all;
  }

  /** Reads a node identity. */
  NodeIdentity identity() throws Malformed {
    require(NodeIdentity.BYTES, "a node");
    var cluster = new UUID(data.getLong(), data.getLong());
    int node = data.getInt();
    long incarnation = data.getLong();
    try {
      return new NodeIdentity(cluster, node, incarnation);
    } catch (IllegalArgumentException e) {
      throw new Malformed(e.getMessage());
    }
  }

  /** Reads the identity of a client that is not a node. */
  DiskClientIdentity.Single single() throws Malformed {
    require(2 * Long.BYTES, "a client ID");
    var id = new UUID(data.getLong(), data.getLong());
    int writes = u32();
    if (writes > 2) {
      throw new Malformed("access mode %d is not 0, 1 or 2".formatted(writes));
    }
    return new DiskClientIdentity.Single(id, writes > 0, writes == 2, string());
  }

  /** Reads a session ID, which consists of the UUID of the client's device and a sequence number. */
  SessionId session() throws Malformed {
    require(SessionId.BYTES, "a session");
    return new SessionId(new UUID(data.getLong(), data.getLong()), data.getLong());
  }

  /** Reads the identity of a host that attaches an array. */
  DiskClientIdentity.Attached attached() throws Malformed {
    DiskClientIdentity.Single client = single();
    if (!client.writes()) {
      throw new Malformed("an array can be attached only for writing");
    }
    return new DiskClientIdentity.Attached(client.id(), client.returns(), client.name());
  }

  /** Checks that all data has been consumed. */
  void end() throws Malformed {
    if (data.hasRemaining()) {
      throw new Malformed("the option data has %d bytes too many".formatted(data.remaining()));
    }
  }

  private void require(int bytes, String what) throws Malformed {
    if (data.remaining() < bytes) {
      throw new Malformed(
          "the option data has only %d bytes left, but %s needs %d"
              .formatted(data.remaining(), what, bytes));
    }
  }

  /** Signals that the data does not have the format that the option requires. */
  static final class Malformed extends Exception {
    private static final long serialVersionUID = 1L;

    Malformed(String message) {
      super(message);
    }
  }
}
