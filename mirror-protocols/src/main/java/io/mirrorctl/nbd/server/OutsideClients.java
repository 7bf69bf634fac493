package io.mirrorctl.nbd.server;

import com.google.common.hash.Hashing;
import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.net.AddressRange;
import io.mirrorctl.net.PeerSocket;
import io.mirrorctl.net.ProtocolViolation;
import java.io.IOException;
import java.net.InetAddress;
import java.security.cert.Certificate;
import java.security.cert.CertificateEncodingException;
import java.util.Collections;
import java.util.Comparator;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;

/**
 * The clients that may use some arrays of a node without being hosts of its cluster; see
 * docs/clients.md. The servers trust exactly the listed certificates, and not their authorities.
 *
 * <p>Such a client may have any address. A connection from an address that is not listed is
 * therefore a <i>stranger</i> until its TLS handshake is complete. The numbers of strangers and of
 * the clients' connections are limited, so that they cannot use up the connections of the hosts.
 *
 * <p>Threading: thread-safe.
 */
public final class OutsideClients {
  static final int MAX_STRANGERS = 64;
  static final int MAX_CONNECTIONS_PER_CLIENT = 32;
  static final int MAX_CONNECTIONS = 128;

  /**
   * What the holder of a certificate may do.
   *
   * @param client the name of the holder
   * @param replicates the array of which the holder is a replica
   */
  public record Rights(
      String client, Set<UUID> arrays, boolean readOnly, Optional<UUID> replicates) {

    public Rights(String client, Set<UUID> arrays, boolean readOnly) {
      this(client, arrays, readOnly, Optional.empty());
    }

    public Rights {
      arrays = Set.copyOf(arrays);
    }
  }

  private record Admitted(String fingerprint, Rights rights) {}

  private volatile List<AddressRange> hostAddresses = List.of();

  @GuardedBy("this")
  private Map<String, Rights> byFingerprint = Map.of();

  @GuardedBy("this")
  private final Map<PeerAccess, Admitted> connected = new HashMap<>();

  /** The addresses of the strangers, in the order of their arrival. */
  @GuardedBy("this")
  private final Map<PeerAccess, InetAddress> strangers = new LinkedHashMap<>();

  OutsideClients() {}

  /** Returns the SHA-256 hash by which a certificate is listed, in hexadecimal. */
  public static String fingerprint(Certificate certificate) {
    try {
      return Hashing.sha256().hashBytes(certificate.getEncoded()).toString();
    } catch (CertificateEncodingException e) {
      throw new IllegalArgumentException("a decoded certificate cannot be encoded", e);
    }
  }

  /**
   * Accepts the certificates of hosts only from the given addresses. For servers that require
   * certificates, this replaces {@link NbdServerConfig#allowed}.
   */
  public void restrictHostsTo(List<AddressRange> addresses) {
    hostAddresses = List.copyOf(addresses);
  }

  /** Replaces the list of certificates, and closes the connections whose rights have changed. */
  public void replace(Map<String, Rights> rightsByFingerprint) {
    Map<PeerAccess, Admitted> peers;
    synchronized (this) {
      byFingerprint = Map.copyOf(rightsByFingerprint);
      peers = Map.copyOf(connected);
    }
    peers.forEach((peer, admitted) -> {
      if (!admitted.rights().equals(rightsByFingerprint.get(admitted.fingerprint()))) {
        peer.disconnect(
            "closed because the client %s has been revoked".formatted(admitted.rights().client()));
      }
    });
  }

  boolean restrictsHosts() {
    return !hostAddresses.isEmpty();
  }

  boolean isHostAddress(PeerSocket socket) throws IOException {
    return socket.isAllowedBy(hostAddresses);
  }

  synchronized boolean lists(Certificate certificate) {
    return byFingerprint.containsKey(fingerprint(certificate));
  }

  /**
   * Registers a stranger, and returns false if it cannot be a client. At the limit, the address
   * with the most strangers loses its oldest one, so that one address cannot lock out all others.
   */
  boolean addStranger(PeerAccess peer, InetAddress address) {
    Optional<PeerAccess> evicted = Optional.empty();
    synchronized (this) {
      if (byFingerprint.isEmpty()) {
        return false;
      }
      if (strangers.size() >= MAX_STRANGERS) {
        List<InetAddress> all = List.copyOf(strangers.values());
        evicted =
            strangers.entrySet().stream()
                .max(Comparator.comparingInt(one -> Collections.frequency(all, one.getValue())))
                .map(Map.Entry::getKey);
        strangers.remove(evicted.orElseThrow());
      }
      strangers.put(peer, address);
    }
    evicted.ifPresent(
        one -> one.disconnect("closed because too many clients are in the handshake"));
    return true;
  }

  /**
   * Returns the rights of a listed certificate, whose revocation then disconnects the peer.
   *
   * @throws ProtocolViolation if the connection would exceed a limit; a stranger then remains one
   */
  synchronized Optional<Rights> admit(PeerAccess peer, Certificate certificate)
      throws ProtocolViolation {
    String fingerprint = fingerprint(certificate);
    Rights rights = byFingerprint.get(fingerprint);
    if (rights != null) {
      checkLimits(rights.client());
      strangers.remove(peer);
      connected.put(peer, new Admitted(fingerprint, rights));
    }
    return Optional.ofNullable(rights);
  }

  @GuardedBy("this")
  private void checkLimits(String client) throws ProtocolViolation {
    // A client that has been renewed has several certificates, so its name is what counts.
    long own =
        connected.values().stream().filter(one -> one.rights().client().equals(client)).count();
    if (own >= MAX_CONNECTIONS_PER_CLIENT) {
      throw new ProtocolViolation(
          "the client %s has reached its limit of %d connections to this node; close some, or use another node"
              .formatted(client, MAX_CONNECTIONS_PER_CLIENT));
    }
    if (connected.size() >= MAX_CONNECTIONS) {
      throw new ProtocolViolation(
          "outside clients have reached their limit of %d connections to this node; close some, or use another node"
              .formatted(MAX_CONNECTIONS));
    }
  }

  synchronized void forget(PeerAccess peer) {
    strangers.remove(peer);
    connected.remove(peer);
  }
}
