package io.mirrorctl.node.daemon;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.net.Endpoint;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * A client that may use some volumes without being a host of the cluster.
 *
 * @param volumes the names of its volumes; one that does not run on this node has its UUID instead
 * @param outdated whether its latest files lack an authority of the servers
 */
public record OutsideClient(String name, List<String> volumes, boolean readOnly, boolean outdated) {
  private static final Pattern NAME = Pattern.compile("[A-Za-z0-9][A-Za-z0-9._-]{0,62}");
  private static final Pattern GRANT =
      Pattern.compile("replica-([0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12})");
  private static final Pattern FINGERPRINT = Pattern.compile("[0-9a-f]{64}");

  /**
   * The SHA-256 fingerprints of the certificates in one directory of a client.
   *
   * @param certificate the client's own certificate
   * @param authorities the authorities whose servers the client trusts
   */
  public record Credentials(String certificate, List<String> authorities) {
    public Credentials {
      checkArgument(FINGERPRINT.matcher(certificate).matches(), "invalid fingerprint");
      authorities = List.copyOf(authorities);
    }
  }

  /**
   * The port that a single host opens for its clients.
   *
   * @param authority the certificate of the authority, in PEM format
   * @param identity the private key and the certificate of the server, in PEM format
   */
  public record Port(String address, String authority, String identity) {
    public Port {
      checkArgument(
          Endpoint.parse(address) instanceof Endpoint.Tcp(String _, int port) && port > 0,
          "%s is not an address of the form HOST:PORT",
          address);
    }

    @Override
    public String toString() {
      return address;
    }
  }

  /** Returns the name, or throws an {@link IllegalArgumentException} if no client can have it. */
  public static String checkName(String name) {
    checkArgument(
        NAME.matcher(name).matches(),
        "\"%s\" is not a valid name for a client; use up to 63 letters, digits and ._-, beginning with a letter or digit",
        name);
    return name;
  }

  /** Returns the name of the client that holds the grant of an array. */
  public static String grantOf(UUID array) {
    return "replica-" + array;
  }

  /** Returns the array of which a client is the replica. Such a client has no other right. */
  public static Optional<UUID> replicatedBy(String client) {
    Matcher name = GRANT.matcher(client);
    return name.matches() ? Optional.of(UUID.fromString(name.group(1))) : Optional.empty();
  }
}
