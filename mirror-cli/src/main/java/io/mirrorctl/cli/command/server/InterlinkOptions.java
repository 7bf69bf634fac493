package io.mirrorctl.cli.command.server;

import io.mirrorctl.ha.link.LinkConfig;
import io.mirrorctl.net.Endpoint;
import java.nio.file.Path;
import java.util.Optional;
import java.util.stream.Stream;
import picocli.CommandLine.Option;

/**
 * The options for the interlink, which is the connection between two nodes that serve the same
 * iSCSI targets.
 */
final class InterlinkOptions {
  @Option(
      names = "--interlink",
      paramLabel = "ADDR",
      description =
          "Connect this node to the other node that serves targets in proxy mode"
              + " (mirrorctl target create IQN --mode proxy). The other node must be able to"
              + " reach this host:port. With more than two nodes, the two that have been in"
              + " the cluster longest are connected. Requires the three files below.")
  private Optional<String> address;

  @Option(
      names = "--interlink-cert",
      paramLabel = "FILE",
      description =
          "PEM file with a certificate issued for this node's name"
              + " (subjectAltName=DNS:NAME), followed by any intermediate certificates.")
  private Optional<Path> certificate;

  @Option(
      names = "--interlink-key",
      paramLabel = "FILE",
      description = "PEM file with the interlink certificate's private key (unencrypted PKCS#8).")
  private Optional<Path> key;

  @Option(
      names = "--interlink-ca",
      paramLabel = "FILE",
      description = "PEM file with the CA certificates that verify the other node.")
  private Optional<Path> authorities;

  /**
   * Returns the interlink configuration, or empty if no interlink is requested.
   *
   * @throws IllegalArgumentException if the options are invalid
   */
  Optional<LinkConfig> config() {
    long given =
        Stream.of(address, certificate, key, authorities).filter(Optional::isPresent).count();
    if (given == 0) {
      return Optional.empty();
    }
    if (given < 4) {
      throw new IllegalArgumentException(
          "--interlink, --interlink-cert, --interlink-key and --interlink-ca must be"
              + " used together");
    }
    return Optional.of(
        new LinkConfig(
            parseAddress(address.get()), certificate.get(), key.get(), authorities.get()));
  }

  private static Endpoint.Tcp parseAddress(String text) {
    if (Endpoint.parse(text) instanceof Endpoint.Tcp tcp && !tcp.host().isEmpty()) {
      return tcp;
    }
    throw new IllegalArgumentException(
        "--interlink requires a host:port that the other node can reach, not " + text);
  }
}
