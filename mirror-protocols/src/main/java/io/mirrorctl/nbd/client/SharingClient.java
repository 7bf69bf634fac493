package io.mirrorctl.nbd.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.base.CharMatcher;
import com.google.common.primitives.Bytes;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.SharedAttachLock.Revocation;
import io.mirrorctl.nbd.SharedAttachLock.Terms;
import io.mirrorctl.nbd.client.HandshakeOptionChannel.Reply;
import io.mirrorctl.net.ProtocolViolation;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.List;

/**
 * The requests about shared attachments that need no admission to the array.
 *
 * <p>Failure: each method throws a {@link DeviceException} of kind {@link IoFailure#NOT_SUPPORTED}
 * if the array cannot be shared or the node runs an earlier release. After any other kind, the
 * caller can try again or try another node.
 */
public final class SharingClient {
  /** The explanation of a server's refusal of the options for shared attachments. */
  static final String NO_SUPPORT =
      "the server does not support shared attachments, because it is not a node or runs an earlier"
          + " release; upgrade and restart the node";

  /**
   * A node's response to a revocation.
   *
   * @param hosts the hosts that still share the array
   */
  public record Revoked(Revocation outcome, List<String> hosts) {}

  private SharingClient() {}

  /** Checks that an array can be shared, and returns the terms for a new attachment. */
  public static Terms terms(NbdUri uri, NbdClientConfig config, Env env) throws IOException {
    ByteBuffer reply =
        request(
            uri,
            config,
            env,
            NbdProtocolConstants.OPT_SHARING_TERMS,
            ClientHandshake.encodeString(uri.export()));
    return new Terms(Duration.ofMillis(Integer.toUnsignedLong(reply.getInt())));
  }

  /**
   * Revokes a host's shared attachment. The node waits a few seconds for the host's writes. The
   * request is idempotent, so the caller repeats it while the outcome is {@link
   * Revocation#PENDING}, and after a failure.
   */
  @SuppressWarnings("EnumOrdinal") // The enum documents its ordinals as the wire format.
  public static Revoked revoke(NbdUri uri, NbdClientConfig config, String host, Env env)
      throws IOException {
    ByteBuffer reply =
        request(
            uri,
            config,
            env,
            NbdProtocolConstants.OPT_REVOKE,
            Bytes.concat(
                ClientHandshake.encodeString(uri.export()), ClientHandshake.encodeString(host)));
    int outcome = reply.getInt();
    if (outcome < 0 || outcome >= Revocation.values().length) {
      throw new ProtocolViolation("received an unknown outcome of a revocation");
    }
    return new Revoked(
        Revocation.values()[outcome],
        UTF_8.decode(reply).toString().lines().map(SharingClient::printable).toList());
  }

  /** Sends an option, and returns the data of its reply, which starts with a 32-bit number. */
  private static ByteBuffer request(
      NbdUri uri, NbdClientConfig config, Env env, int option, byte[] data) throws IOException {
    Deadline deadline = Deadline.in(config.connectTimeout(), env.ticker());
    try (ClientSocket socket = ClientSocket.connect(uri, deadline)) {
      var server = new HandshakeOptionChannel(socket, deadline);
      server.greet();
      server.startTls(config.tls(), uri);
      Reply reply = server.request(option, data);
      if (reply.isError()) {
        throw refusal(reply);
      }
      if (reply.type() != NbdProtocolConstants.REP_SHARING
          || reply.data().remaining() < Integer.BYTES) {
        throw new ProtocolViolation("received an invalid reply about shared attachments");
      }
      server.readReply(option).requireAck();
      server.abort();
      return reply.data();
    } catch (IOException e) {
      throw NbdExportInfoQuery.connectFailure(uri, e);
    }
  }

  private static String printable(String text) {
    return CharMatcher.javaIsoControl().replaceFrom(text, '?');
  }

  private static DeviceException refusal(Reply reply) {
    return switch (reply.type()) {
      case NbdProtocolConstants.REP_ERR_UNSUP -> HandshakeOptionChannel.unsupported(NO_SUPPORT);
      case NbdProtocolConstants.REP_ERR_POLICY ->
          reply.toException(IoFailure.NOT_SUPPORTED, "the array cannot be shared");
      case NbdProtocolConstants.REP_ERR_INVALID ->
          reply.toException(IoFailure.INVALID, "the node rejects the request");
      default -> reply.toException(IoFailure.GONE, "the node cannot execute the request");
    };
  }
}
