package io.mirrorctl.cli.command.server;

import io.mirrorctl.nbd.NbdTls;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.AddressRange;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.InheritedSocket;
import io.mirrorctl.node.daemon.Insecure;
import java.io.IOException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import picocli.CommandLine.Option;

/** The options that control which NBD clients a server accepts and how it uses TLS. */
final class NbdListenOptions {
  @Option(
      names = "--allow",
      paramLabel = "ADDR",
      description =
          "Accept TCP connections for NBD and iSCSI only from this address or network"
              + " (10.0.0.0/24, fd00::/8). May be repeated. Include 127.0.0.1 if this host"
              + " needs to connect. By default, any address may connect. On a node, --iscsi-allow"
              + " replaces this list for iSCSI.")
  private List<String> allow = new ArrayList<>();

  @Option(
      names = "--tls",
      paramLabel = "off|allow|require",
      description =
          "Whether NBD clients may or must use TLS. Default: require if there is a"
              + " certificate, otherwise off. With a TCP address, off and allow need --insecure nbd.")
  private Optional<NbdTls.Mode> tls;

  @Option(
      names = "--tls-cert",
      paramLabel = "FILE",
      description =
          "PEM file with the certificate of the NBD server, followed by any"
              + " intermediate certificates.")
  private Optional<Path> tlsCertificates;

  @Option(
      names = "--tls-key",
      paramLabel = "FILE",
      description = "PEM file with the server certificate's private key (unencrypted PKCS#8).")
  private Optional<Path> tlsKey;

  @Option(
      names = "--tls-ca",
      paramLabel = "FILE",
      description =
          "Serve only NBD clients with a certificate from one of the authorities in this PEM file."
              + " A TCP address requires this option; mirrorctl certificates creates the files.")
  private Optional<Path> tlsAuthority;

  @Option(names = "--tls-client-certs", description = "Has no effect, because --tls-ca implies it.")
  private boolean tlsClientCertificates;

  /**
   * Returns the TLS settings.
   *
   * @throws IllegalArgumentException if the options are invalid
   */
  NbdTls tls() {
    boolean hasFiles =
        tlsCertificates.isPresent() || tlsKey.isPresent() || tlsAuthority.isPresent();
    NbdTls.Mode mode = tls.orElse(hasFiles ? NbdTls.Mode.REQUIRE : NbdTls.Mode.OFF);
    if (tlsClientCertificates && tlsAuthority.isEmpty()) {
      throw new IllegalArgumentException("--tls-client-certs needs --tls-ca");
    }
    if (mode == NbdTls.Mode.OFF && hasFiles) {
      throw new IllegalArgumentException(
          "--tls off cannot be combined with a certificate, its key or client certificates");
    }
    return new NbdTls(mode, tlsCertificates, tlsKey, tlsAuthority);
  }

  /**
   * Returns the client addresses that are allowed to connect. An empty list allows all addresses.
   *
   * @throws IllegalArgumentException if an address is invalid
   */
  List<AddressRange> allowed() {
    return parseRanges("--allow", allow);
  }

  /** Parses the values of an option that lists addresses and networks. */
  static List<AddressRange> parseRanges(String option, List<String> values) {
    return values.stream()
        .map(text -> {
          try {
            return AddressRange.parse(text);
          } catch (IllegalArgumentException e) {
            throw new IllegalArgumentException(option + " " + e.getMessage(), e);
          }
        })
        .toList();
  }

  /**
   * Returns the listen addresses from the command line. If the command line gives no address, this
   * method returns the address of the socket that this process inherited.
   */
  static List<Endpoint> addresses(List<String> typed) throws IOException {
    return typed.isEmpty()
        ? InheritedSocket.address().stream().toList()
        : typed.stream().map(NbdListenOptions::address).toList();
  }

  private static Endpoint address(String typed) {
    try {
      return Endpoint.parse(typed);
    } catch (IllegalArgumentException e) {
      throw new IllegalArgumentException("--nbd: " + e.getMessage(), e);
    }
  }

  /**
   * Returns the configuration of a server that listens at the given addresses.
   *
   * @throws IllegalArgumentException if the options are invalid, or if the server would refuse to
   *     listen because it does not authenticate its clients
   */
  NbdServerConfig server(List<Endpoint> addresses, Set<Insecure> insecure) {
    NbdServerConfig config =
        NbdServerConfig.on(addresses.toArray(Endpoint[]::new))
            .withTls(tls())
            .withAllowed(allowed())
            .withInsecure(insecure.contains(Insecure.NBD));
    Optional<Endpoint> refused = config.refusedAddress();
    if (refused.isPresent()) {
      throw new IllegalArgumentException(
          ("--nbd %s would let clients without a certificate read and overwrite the data; %s, listen"
                  + " at unix:PATH instead, or accept the risk with --insecure nbd")
              .formatted(refused.get(), certificateAdvice(config.tls().mode())));
    }
    return config;
  }

  private static String certificateAdvice(NbdTls.Mode mode) {
    return switch (mode) {
      case OFF ->
          "specify --tls-cert, --tls-key and --tls-ca (mirrorctl certificates creates the files)";
      case ALLOW -> "replace --tls allow with --tls-ca and the clients' authority";
      case REQUIRE -> "specify the clients' authority with --tls-ca";
    };
  }
}
