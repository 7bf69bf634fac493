package io.mirrorctl.nbd.server;

import com.google.common.base.CharMatcher;
import io.mirrorctl.nbd.DiskClientIdentity;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NodeIdentity;
import io.mirrorctl.nbd.SessionId;
import io.mirrorctl.nbd.SharedAccess;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/**
 * A reader for the data of an NBD handshake option. The reader validates every length field.
 *
 * <p>Every method throws {@link MalformedOptionException} if the data does not contain the
 * requested value.
 */
final class OptionDataReader {
  private final ByteBuffer data;

  OptionDataReader(ByteBuffer data) {
    this.data = data;
  }

  int u16() throws MalformedOptionException {
    require(Short.BYTES, "a 16-bit number");
    return Short.toUnsignedInt(data.getShort());
  }

  /** Reads a count or length. A value that does not fit into an int is rejected as too large. */
  int u32() throws MalformedOptionException {
    require(Integer.BYTES, "a 32-bit number");
    int value = data.getInt();
    if (value < 0) {
      throw new MalformedOptionException(
          "length %d exceeds the size of the option data".formatted(value & 0xffffffffL));
    }
    return value;
  }

  /** Reads a string that is preceded by its 32-bit length. */
  String string() throws MalformedOptionException {
    return string(u32());
  }

  /** Reads a string of the given length in bytes. */
  String string(int bytes) throws MalformedOptionException {
    if (bytes > NbdProtocolConstants.MAX_STRING) {
      throw new MalformedOptionException("a string of %d bytes is too long".formatted(bytes));
    }
    require(bytes, "a string");
    ByteBuffer text = data.slice(data.position(), bytes);
    data.position(data.position() + bytes);
    try {
      String string = StandardCharsets.UTF_8.newDecoder().decode(text).toString();
      if (string.indexOf('\0') >= 0) {
        throw new MalformedOptionException("a string contains a NUL character");
      }
      return string;
    } catch (CharacterCodingException e) {
      throw new MalformedOptionException("a string is not valid UTF-8");
    }
  }

  /** Reads one or more node identities, up to the end of the data. */
  List<NodeIdentity> identities() throws MalformedOptionException {
    List<NodeIdentity> all = new ArrayList<>();
    do {
      all.add(identity());
    } while (data.hasRemaining());
    return all;
  }

  /** Reads a node identity. */
  NodeIdentity identity() throws MalformedOptionException {
    require(NodeIdentity.BYTES, "a node");
    var cluster = new UUID(data.getLong(), data.getLong());
    int node = data.getInt();
    long incarnation = data.getLong();
    try {
      return new NodeIdentity(cluster, node, incarnation);
    } catch (IllegalArgumentException e) {
      throw new MalformedOptionException(e.getMessage());
    }
  }

  /** Reads the identity of a client that is not a node. */
  DiskClientIdentity.Standalone singleClient() throws MalformedOptionException {
    require(2 * Long.BYTES, "a client ID");
    var id = new UUID(data.getLong(), data.getLong());
    int accessMode = u32();
    if (accessMode > 2) {
      throw new MalformedOptionException("access mode %d is not 0, 1 or 2".formatted(accessMode));
    }
    return new DiskClientIdentity.Standalone(id, accessMode > 0, accessMode == 2, string());
  }

  /**
   * Reads a session ID, which consists of the UUID of the client's device and a sequence number.
   */
  SessionId sessionId() throws MalformedOptionException {
    require(SessionId.BYTES, "a session");
    return new SessionId(new UUID(data.getLong(), data.getLong()), data.getLong());
  }

  /** Reads the identity of a host that attaches an array. */
  DiskClientIdentity.Attached attachedClient() throws MalformedOptionException {
    DiskClientIdentity.Standalone client = singleClient();
    if (!client.writes()) {
      throw new MalformedOptionException(
          "a client that attaches an array must request write access");
    }
    return new DiskClientIdentity.Attached(
        client.id(), client.reconnecting(), client.name(), Optional.empty());
  }

  /** Reads the identity of a host that attaches an array together with other hosts. */
  DiskClientIdentity.Attached sharingClient() throws MalformedOptionException {
    DiskClientIdentity.Attached client = attachedClient();
    try {
      return new DiskClientIdentity.Attached(
          client.id(),
          client.reconnecting(),
          checkHostName(client.name()),
          Optional.of(new SharedAccess(Duration.ofMillis(u32()))));
    } catch (IllegalArgumentException e) {
      throw new MalformedOptionException(e.getMessage());
    }
  }

  /** Reads the name of a sharing host. */
  String hostName() throws MalformedOptionException {
    return checkHostName(string());
  }

  private static String checkHostName(String name) throws MalformedOptionException {
    if (name.isEmpty()
        || name.length() > SharedAccess.MAX_HOST_LENGTH
        || !CharMatcher.inRange('!', '~').matchesAllOf(name)) {
      throw new MalformedOptionException(
          "the name of a sharing host must have 1 to %d printable ASCII characters and no spaces"
              .formatted(SharedAccess.MAX_HOST_LENGTH));
    }
    return name;
  }

  /** Checks that all data has been consumed. */
  void requireEnd() throws MalformedOptionException {
    if (data.hasRemaining()) {
      throw new MalformedOptionException(
          "the option data has %d bytes too many".formatted(data.remaining()));
    }
  }

  private void require(int bytes, String what) throws MalformedOptionException {
    if (data.remaining() < bytes) {
      throw new MalformedOptionException(
          "the option data has only %d bytes left, but %s needs %d"
              .formatted(data.remaining(), what, bytes));
    }
  }

  /** Signals that the data does not have the format that the option requires. */
  static final class MalformedOptionException extends Exception {
    private static final long serialVersionUID = 1L;

    MalformedOptionException(String message) {
      super(message);
    }
  }
}
