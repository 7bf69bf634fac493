package io.mirrorctl.nbd.server;

import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.server.OutsideClients.Rights;
import io.mirrorctl.net.PeerSocket;
import io.mirrorctl.net.ProtocolViolation;
import java.io.IOException;
import java.security.cert.Certificate;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;

/**
 * The exports and options that the peer of one connection may use. A host may use all of them. For
 * one of the {@link OutsideClients}, the exports of other arrays do not exist.
 *
 * <p>Threading: confined to the thread of the handshake, except for {@link #disconnect} and {@link
 * #close}.
 */
final class PeerAccess {
  /** The refusal of a request that would change an array or its attachments. */
  static final String READ_ONLY =
      "this client's certificate allows only reading, and attach needs write access; use an NBD"
          + " client such as QEMU, or add a client without --read-only";

  private static final String NOT_ALLOWED = "--allow does not include this address";

  /** The options of outside clients. Each of them reaches exports only through this class. */
  private static final Set<Integer> CLIENT_OPTIONS =
      Set.of(
          NbdProtocolConstants.OPT_LIST,
          NbdProtocolConstants.OPT_STARTTLS,
          NbdProtocolConstants.OPT_INFO,
          NbdProtocolConstants.OPT_GO,
          NbdProtocolConstants.OPT_STRUCTURED_REPLY,
          NbdProtocolConstants.OPT_EXTENDED_HEADERS,
          NbdProtocolConstants.OPT_LIST_META_CONTEXT,
          NbdProtocolConstants.OPT_SET_META_CONTEXT,
          NbdProtocolConstants.OPT_SESSION,
          NbdProtocolConstants.OPT_NEVER_WRITTEN,
          NbdProtocolConstants.OPT_ATTACH,
          NbdProtocolConstants.OPT_ATTACH_SHARED,
          NbdProtocolConstants.OPT_SHARING_TERMS,
          NbdProtocolConstants.OPT_REVOKE,
          NbdProtocolConstants.OPT_OTHER_NODES,
          NbdProtocolConstants.OPT_FAILOVER,
          NbdProtocolConstants.OPT_REPLICATE,
          NbdProtocolConstants.OPT_TEST_READ,
          NbdProtocolConstants.OPT_TEST_PATH);

  private static final Rights NO_RIGHTS = new Rights("", Set.of(), true);

  private final NbdExports exports;
  private final Consumer<String> disconnector;

  /** The limits of the peer; empty for a host. */
  private Optional<Rights> limits = Optional.empty();

  private boolean mayBeHost;
  private boolean isIdentified;
  private Optional<String> refusal = Optional.empty();

  /**
   * Creates the access of a new connection.
   *
   * @param disconnector closes the connection for the given reason, without blocking
   */
  PeerAccess(NbdExports exports, Consumer<String> disconnector) {
    this.exports = exports;
    this.disconnector = disconnector;
  }

  /**
   * Checks the address of the peer, before the server sends anything.
   *
   * @param needsCertificate whether the server accepts only peers with a certificate
   */
  void checkAddress(PeerSocket socket, boolean needsCertificate) throws IOException {
    OutsideClients clients = exports.outsideClients();
    mayBeHost = clients.isHostAddress(socket);
    isIdentified = socket.peerPort() < 0;
    boolean isAnybody = needsCertificate && socket.peerPort() >= 0 && !clients.restrictsHosts();
    if ((!mayBeHost || isAnybody) && clients.addStranger(this, socket.peerAddress())) {
      limits = Optional.of(NO_RIGHTS);
    } else if (!mayBeHost) {
      throw new ProtocolViolation(NOT_ALLOWED);
    }
  }

  /** Returns whether the peer has no listed address, and has not been admitted by certificate. */
  boolean isStranger() {
    return limits.equals(Optional.of(NO_RIGHTS));
  }

  /**
   * Determines the rights of a peer that has proven to hold a certificate.
   *
   * @param isOfHost returns whether an authority of the hosts has signed the certificate
   */
  void authenticate(Certificate certificate, BooleanSupplier isOfHost) throws ProtocolViolation {
    Optional<Rights> rights;
    try {
      rights = exports.outsideClients().admit(this, certificate);
    } catch (ProtocolViolation e) {
      if (!isStranger()) {
        throw e; // Only the limits of strangers make it safe to wait for the peer's options.
      }
      refusal = Optional.ofNullable(e.getMessage());
      return;
    }
    if (rights.isPresent()) {
      limits = rights;
    } else if (!isOfHost.getAsBoolean()) {
      throw new ProtocolViolation("TLS: the certificate of the resumed session is no longer valid");
    } else if (!mayBeHost) {
      throw new ProtocolViolation("the certificate belongs to a host, but " + NOT_ALLOWED);
    } else {
      limits = Optional.empty();
      isIdentified = true;
      exports.outsideClients().forget(this);
    }
  }

  /** Returns why a peer with a listed certificate has remained a stranger, if that is so. */
  Optional<String> refusal() {
    return refusal;
  }

  /** Returns whether the peer has a host's certificate, or uses a Unix socket. */
  boolean isProvenHost() {
    return limits.isEmpty() && isIdentified;
  }

  boolean allowsOption(int option) {
    return limits.isEmpty() || CLIENT_OPTIONS.contains(option);
  }

  boolean allowsArray(UUID array) {
    return limits.isEmpty() || limits.get().arrays().contains(array);
  }

  /** Returns the array of a replica's grant. Hosts and other clients have none. */
  Optional<UUID> replicatedArray() {
    return limits.flatMap(Rights::replicates);
  }

  boolean isReadOnly() {
    return limits.filter(Rights::readOnly).isPresent();
  }

  private boolean allows(Export export) {
    return limits.isEmpty() || export.array().filter(this::allowsArray).isPresent();
  }

  /** Returns the exports that the peer may use, sorted by name. */
  List<Export> all() {
    return exports.all().stream().filter(this::allows).toList();
  }

  /** Returns the export that the peer selects with a name. The empty name selects its only one. */
  Optional<Export> find(String name) {
    if (limits.isPresent() && name.isEmpty()) {
      List<Export> all = all();
      return all.size() == 1 ? Optional.of(all.getFirst()) : Optional.empty();
    }
    return exports.find(name).filter(this::allows);
  }

  /** Returns whether an export that was not found is a file that its pool is still opening. */
  boolean isOpening(String name) {
    return limits.isEmpty() && exports.pool().filter(pool -> pool.isOpening(name)).isPresent();
  }

  void disconnect(String reason) {
    disconnector.accept(reason);
  }

  void close() {
    exports.outsideClients().forget(this);
  }
}
