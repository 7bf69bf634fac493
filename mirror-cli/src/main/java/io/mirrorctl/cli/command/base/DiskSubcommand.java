package io.mirrorctl.cli.command.base;

import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.node.daemon.disks.DiskOpener;
import java.io.IOException;
import java.nio.file.Path;
import java.util.Optional;
import picocli.CommandLine.Option;

/**
 * The base class of commands that open disks directly. This class provides the options for disks
 * that are accessed over TLS.
 */
public abstract class DiskSubcommand extends Subcommand {
  @Option(
      names = "--disk-tls-ca",
      paramLabel = "FILE",
      description =
          "PEM file with the CA certificates that verify nbds:// disk servers (default:"
              + " Java's trust store). If a server's certificate does not match the host in the"
              + " URL, add ?tls-hostname=NAME to the URL.")
  private Optional<Path> authorities;

  @Option(
      names = "--disk-tls-cert",
      paramLabel = "FILE",
      description =
          "PEM file with the client certificate for nbds:// disk servers, followed by any"
              + " intermediate certificates.")
  private Optional<Path> certificates;

  @Option(
      names = "--disk-tls-key",
      paramLabel = "FILE",
      description = "PEM file with the client certificate's private key (unencrypted PKCS#8).")
  private Optional<Path> key;

  @Option(
      names = "--disk-tls-dir",
      paramLabel = "DIR",
      description =
          "Directory with ca-cert.pem, client-cert.pem and client-key.pem, as mirrorctl client add writes it. It replaces --disk-tls-ca, --disk-tls-cert and --disk-tls-key.")
  private Optional<Path> directory;

  /**
   * Returns a disk opener that uses the certificates from the command line. If the command line
   * gives no certificates and a disk is specified by its short name ({@code NODE:EXPORT}), the
   * opener uses the local node's certificates.
   */
  protected final DiskOpener disks() throws IOException {
    NbdClientTls given = diskTls();
    boolean usesAlias =
        spec().positionalParameters().stream()
            .filter(parameter -> !parameter.paramLabel().equals("NAME"))
            .flatMap(parameter -> parameter.originalStringValues().stream())
            .anyMatch(DiskAliases::isAlias);
    if (!usesAlias) {
      return new DiskOpener(given);
    }
    return new DiskOpener(
        given.equals(NbdClientTls.DEFAULT)
            ? parseArgument(aliases()::tls)
            : given.withHostPolicy());
  }

  /**
   * Returns the TLS settings from the command line.
   *
   * @throws IOException if a file cannot be used; the message names the file
   */
  protected final NbdClientTls diskTls() throws IOException {
    if (certificates.isPresent() != key.isPresent()) {
      throw usage("--disk-tls-cert and --disk-tls-key must be used together");
    }
    if (directory.isPresent() && (authorities.isPresent() || key.isPresent())) {
      throw usage(
          "--disk-tls-dir cannot be combined with --disk-tls-ca, --disk-tls-cert or --disk-tls-key");
    }
    NbdClientTls tls =
        directory
            .map(NbdClientTls::inDirectory)
            .orElseGet(() -> new NbdClientTls(authorities, certificates, key, true));
    if (!tls.equals(NbdClientTls.DEFAULT)) {
      tls.check();
    }
    return tls;
  }
}
