package io.mirrorctl.cli.command.server;

import io.mirrorctl.ha.link.LinkConfig;
import io.mirrorctl.net.Endpoint;
import java.nio.file.Path;
import java.util.Optional;
import java.util.stream.Stream;
import picocli.CommandLine.Option;

/** How a node is connected to the other one that serves iSCSI targets with it. */
final class InterlinkOptions {
  @Option(
      names = "--interlink",
      paramLabel = "ADDR",
      description =
          "Connect this node to the other one that serves targets in proxy mode (mirrorctl target"
              + " create IQN --mode proxy). The other node must reach this host:port. Of more than"
              + " two nodes, the two that have been in the cluster longest are connected. Needs the"
              + " three files below.")
  private Optional<String> address;

  @Option(
      names = "--interlink-cert",
      paramLabel = "FILE",
      description =
          "PEM file with a certificate made for this node's name (subjectAltName=DNS:NAME), and"
              + " those that lead to its CA.")
  private Optional<Path> certificate;

  @Option(
      names = "--interlink-key",
      paramLabel = "FILE",
      description = "PEM file with its private key, PKCS#8, not encrypted.")
  private Optional<Path> key;

  @Option(
      names = "--interlink-ca",
      paramLabel = "FILE",
      description = "PEM file with the CAs of the other node's certificate.")
  private Optional<Path> authorities;

  /**
   * What the options say; empty if there is to be no interlink.
   *
   * @throws IllegalArgumentException if they cannot be meant
   */
  Optional<LinkConfig> config() {
    long given =
        Stream.of(address, certificate, key, authorities).filter(Optional::isPresent).count();
    if (given == 0) {
      return Optional.empty();
    }
    if (given < 4) {
      throw new IllegalArgumentException(
          "--interlink, --interlink-cert, --interlink-key and --interlink-ca need each other");
    }
    return Optional.of(
        new LinkConfig(at(address.get()), certificate.get(), key.get(), authorities.get()));
  }

  private static Endpoint.Tcp at(String text) {
    if (Endpoint.parse(text) instanceof Endpoint.Tcp tcp && !tcp.host().isEmpty()) {
      return tcp;
    }
    throw new IllegalArgumentException(
        "--interlink takes host:port that the other node can reach, not " + text);
  }
}
