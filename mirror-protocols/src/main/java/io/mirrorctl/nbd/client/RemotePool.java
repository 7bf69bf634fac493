package io.mirrorctl.nbd.client;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.FileOpeningException;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.core.pool.MemberFileSize;
import io.mirrorctl.core.pool.Pool;
import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.core.pool.PoolException.Reason;
import io.mirrorctl.core.pool.PoolImages;
import io.mirrorctl.core.pool.PoolStatus;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.NodeIdentity;
import io.mirrorctl.nbd.PoolProtocol;
import io.mirrorctl.nbd.PoolReply;
import io.mirrorctl.nbd.PoolRequest;
import io.mirrorctl.net.ProtocolViolation;
import java.io.IOException;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.UUID;
import java.util.function.BooleanSupplier;

/**
 * A pool that {@code serve-disk} serves. Each operation uses a connection of its own, and fails
 * with {@link Reason#UNAVAILABLE} if the server is silent for the default connect timeout of {@link
 * NbdClientConfig}.
 *
 * @param server the address of the server; its export name is ignored
 * @param node the incarnation for which all operations are made; without one, the client can only
 *     read
 */
public record RemotePool(
    NbdUri server, UUID uuid, NbdClientTls tls, Optional<NodeIdentity> node, Env env)
    implements Pool {
  /** How long a reader waits for a lost server. It can usually read another copy instead. */
  private static final Duration READER_RETRY_LIMIT = Duration.ofSeconds(5);

  @Override
  public String location(MemberFileName file) {
    return uri(file.toString()).toString();
  }

  private NbdUri uri(String export) {
    return new NbdUri(server.tls(), server.address(), export, server.tlsHostname());
  }

  @Override
  public PoolStatus status() throws PoolException {
    return status(this::call);
  }

  private interface Exchange {
    PoolReply call(PoolRequest.Operation operation) throws PoolException;
  }

  private PoolStatus status(Exchange exchange) throws PoolException {
    try {
      return require(exchange.call(new PoolRequest.Status()), PoolReply.Status.class).status();
    } catch (PoolException e) {
      if (e.reason() != Reason.INVALID) {
        throw e;
      }
      throw unavailable(
          new IOException(
              "its server runs release 0.5 or older, which cannot run beside this release; upgrade and restart that server",
              e));
    }
  }

  @Override
  public void create(MemberFileName file, MemberFileSize size) throws PoolException {
    var _ = promise(new PoolRequest.Create(file, size));
  }

  @Override
  public void extend(MemberFileName file, MemberFileSize size) throws PoolException {
    var _ = promise(new PoolRequest.Extend(file, size));
  }

  PoolReply promise(PoolRequest.Operation operation) throws PoolException {
    try {
      return call(operation);
    } catch (PoolException e) {
      throw e.reason() == Reason.IN_USE
          ? new PoolException(Reason.MEASURING, String.valueOf(e.getMessage()), e)
          : e;
    }
  }

  @Override
  public void rename(MemberFileName from, MemberFileName to) throws PoolException {
    var _ = call(new PoolRequest.Rename(from, to));
  }

  @Override
  public void remove(MemberFileName file) throws PoolException {
    var _ = call(new PoolRequest.Remove(file, OptionalLong.empty()));
  }

  @Override
  public boolean removeIf(MemberFileName file, BooleanSupplier isNeedless) throws PoolException {
    long ticket = removalTicket();
    if (!isNeedless.getAsBoolean()) {
      return false;
    }
    var _ = call(new PoolRequest.Remove(file, OptionalLong.of(ticket)));
    return true;
  }

  long removalTicket() throws PoolException {
    return require(call(new PoolRequest.RemovalTicket()), PoolReply.Ticket.class).ticket();
  }

  @Override
  public void fence(Map<Integer, Long> departed) throws PoolException {
    var _ = call(new PoolRequest.Fence(departed));
  }

  /**
   * Makes the current UUID of this node's cluster the pool's owner. Only the node that has the pool
   * in its configuration does so.
   *
   * @throws PoolException with {@link Reason#NOT_OWNER} if the pool's marker names another cluster,
   *     or another cluster is using the pool
   */
  public void claim(String cluster) throws PoolException {
    var _ = call(new PoolRequest.Claim(cluster));
  }

  @Override
  public BlockDevice open(MemberFileName file, DeviceAccess access) throws IOException {
    // The refusal of an export would not say whether the file or the whole pool is missing.
    if (status().file(file).isEmpty()) {
      throw noSuchFile(file.toString());
    }
    return connect(file.toString(), access);
  }

  PoolException noSuchFile(String file) {
    return new PoolException(
        Reason.NO_SUCH_FILE, "the pool at %s has no file %s".formatted(uri(""), file));
  }

  @Override
  public PoolImages images() {
    return new RemoteImages(this);
  }

  BlockDevice connect(String file, DeviceAccess access) throws IOException {
    NbdClientConfig config = NbdClientConfig.DEFAULT.withTls(tls);
    NbdClientConfig chosen =
        access instanceof DeviceAccess.ReadOnly
            ? config
                .withReadOnly(true)
                .withUser("a reader of the pool")
                .withRetryLimit(READER_RETRY_LIMIT)
            : config.withNode(node.orElseThrow(this::notANode));
    return FileOpeningException.await(() -> NbdDevice.connect(uri(file), chosen, env), env);
  }

  private PoolException notANode() {
    return new PoolException(
        Reason.NOT_OWNER, "only the nodes of its cluster may write to the pool at " + uri(""));
  }

  PoolReply call(PoolRequest.Operation operation) throws PoolException {
    String reply;
    try (PoolConnection connection = PoolConnection.open(uri(""), tls, env)) {
      reply = connection.exchange(encode(operation));
    } catch (IOException e) {
      throw unavailable(e);
    }
    return decode(reply);
  }

  private String encode(PoolRequest.Operation operation) {
    return PoolProtocol.encode(new PoolRequest(uuid, node, operation));
  }

  private PoolReply decode(String reply) throws PoolException {
    try {
      return PoolProtocol.decodeReply(reply, uri("").toString());
    } catch (IllegalArgumentException e) {
      throw unavailable(new ProtocolViolation("the reply is malformed: " + e.getMessage()));
    }
  }

  <T extends PoolReply> T require(PoolReply reply, Class<T> kind) throws PoolException {
    if (!kind.isInstance(reply)) {
      throw unavailable(new ProtocolViolation("the reply lacks the result"));
    }
    return kind.cast(reply);
  }

  /**
   * Queries the status of one server's pool repeatedly over the same connection, which avoids a TLS
   * handshake for each query.
   *
   * <p>Threading: thread-safe.
   */
  public static final class Poller implements AutoCloseable {
    private final IdleConnections<PoolConnection> connections =
        new IdleConnections<>(PoolConnection::close);
    private volatile boolean closed;

    /** Acts like {@link RemotePool#status}. */
    public PoolStatus status(RemotePool pool) throws PoolException {
      return pool.status(operation -> pool.decode(exchange(pool, operation)));
    }

    private String exchange(RemotePool pool, PoolRequest.Operation operation) throws PoolException {
      try {
        return connections.query(
            () -> PoolConnection.open(pool.uri(""), pool.tls, pool.env),
            connection -> connection.exchange(pool.encode(operation)));
      } catch (IOException e) {
        throw pool.unavailable(e);
      } finally {
        if (closed) {
          connections.clear();
        }
      }
    }

    @Override
    public void close() {
      closed = true;
      connections.clear();
    }
  }

  private PoolException unavailable(IOException cause) {
    return new PoolException(
        Reason.UNAVAILABLE,
        "the pool at %s is unavailable: %s; check its host and its server"
            .formatted(uri(""), ServerOutageState.describe(cause)),
        cause);
  }
}
