package io.mirrorctl.attach;

import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdUri;
import java.io.Closeable;
import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.IOException;
import java.io.StringReader;
import java.io.StringWriter;
import java.nio.channels.Channels;
import java.nio.channels.SocketChannel;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.UUID;
import java.util.function.Function;
import java.util.stream.Collectors;

/**
 * A connection between a command and the {@link AttachmentService}. The command sends one request.
 * The service replies with any number of notes and heartbeats, and then with the result.
 *
 * <p>A message is a set of keys and values. The two processes may run different releases, so
 * unknown keys and replies are ignored.
 *
 * <p>Threading: one thread receives, and any thread may send.
 */
final class AttachmentServiceChannel implements Closeable {
  /** The path of the service's socket. */
  static final Path SOCKET = AttachmentStateRecord.SERVICE_DIRECTORY.resolve("control");

  /** The type of a message. The type is transmitted as the name of its constant. */
  enum MessageType {
    /** Requests an attachment. Repeating the request with the same client ID has no effect. */
    ATTACH,
    /**
     * Requests a shared attachment. The type is separate, because the service of an earlier release
     * would ignore an additional key and attach the array exclusively.
     */
    ATTACH_SHARED,
    /** Requests a clean detach. */
    DETACH,
    /** Requests that a device be aborted. */
    ABORT,
    /** Requests a worker of the installed version. */
    RELOAD,
    /** Carries a text for the user. */
    NOTE,
    /** Lets the service notice a command that has exited. */
    HEARTBEAT,
    /** Reports that a detach deserves more time. */
    PROGRESS,
    /** Carries the result: the name of an exit code, and the text of a failure. */
    RESULT,
    /** Stands for a type of a later release. */
    UNKNOWN
  }

  /** A message in either direction. */
  record Message(MessageType type, Map<String, String> values) {
    /** Returns a request that concerns an existing attachment. */
    static Message about(MessageType type, AttachmentStateRecord attachment) {
      String client = attachment.service().orElseThrow().client().toString();
      return new Message(type, Map.of("array", attachment.name(), "client", client));
    }

    /** Returns the request for an attachment. The mount point is left to the command. */
    static Message attach(BlockDeviceAttachment.Request request, UUID client) {
      Map<String, String> values = new HashMap<>();
      values.put("array", request.array());
      values.put("client", client.toString());
      values.put("owner", request.owner().name());
      values.put("via", request.via().name());
      values.put("wait", Boolean.toString(request.waitForNode()));
      values.put(
          "nodes",
          request.nodes().stream().map(NbdUri::toString).collect(Collectors.joining("\n")));
      NbdClientTls tls = request.tls();
      Map.of("tls-ca", tls.authorities(), "tls-cert", tls.certificate(), "tls-key", tls.key())
          .forEach((key, file) ->
              file.ifPresent(path -> values.put(key, path.toAbsolutePath().toString())));
      values.put("tls-verify-hostname", Boolean.toString(tls.verifyHostname()));
      if (request.sharing().isEmpty()) {
        return new Message(MessageType.ATTACH, values);
      }
      SharedAttachOptions sharing = request.sharing().get();
      sharing.ioTimeout().ifPresent(timeout -> values.put("io-timeout", timeout.toString()));
      values.put("force", "true"); // A service of 0.6 requires this key.
      return new Message(MessageType.ATTACH_SHARED, values);
    }

    /** Reverses {@link #attach}. */
    BlockDeviceAttachment.Request toRequest() {
      Function<String, Optional<Path>> file =
          key -> Optional.ofNullable(values.get(key)).map(Path::of);
      return new BlockDeviceAttachment.Request(
          get("array"),
          get("nodes").lines().map(NbdUri::parse).toList(),
          new NbdClientTls(
              file.apply("tls-ca"),
              file.apply("tls-cert"),
              file.apply("tls-key"),
              Boolean.parseBoolean(get("tls-verify-hostname"))),
          BlockDeviceBackend.valueOf(get("via")),
          Optional.empty(),
          "",
          Boolean.parseBoolean(get("wait")),
          Optional.of(UUID.fromString(get("client"))),
          AttachmentOwner.valueOf(get("owner")),
          type == MessageType.ATTACH_SHARED
              ? Optional.of(
                  new SharedAttachOptions(
                      Optional.ofNullable(values.get("io-timeout")).map(Duration::parse)))
              : Optional.empty());
    }

    /** Returns a value, or an empty string if the message has none. */
    String get(String key) {
      return values.getOrDefault(key, "");
    }
  }

  private final DataInputStream input;
  private final DataOutputStream output;

  AttachmentServiceChannel(SocketChannel socket) {
    input = new DataInputStream(Channels.newInputStream(socket));
    output = new DataOutputStream(Channels.newOutputStream(socket));
  }

  synchronized void send(Message message) throws IOException {
    var values = new Properties();
    message.values().forEach(values::setProperty);
    var text = new StringWriter();
    values.store(text, null);
    output.writeUTF(message.type().name());
    output.writeUTF(text.toString());
  }

  /**
   * Waits for the next message.
   *
   * @throws IOException if the peer has exited
   */
  Message receive() throws IOException {
    String name = input.readUTF();
    var properties = new Properties();
    properties.load(new StringReader(input.readUTF()));
    Map<String, String> values = new HashMap<>();
    properties.stringPropertyNames().forEach(key -> values.put(key, properties.getProperty(key)));
    for (MessageType type : MessageType.values()) {
      if (type.name().equals(name)) {
        return new Message(type, values);
      }
    }
    return new Message(MessageType.UNKNOWN, values);
  }

  @Override
  public void close() throws IOException {
    input.close();
  }
}
