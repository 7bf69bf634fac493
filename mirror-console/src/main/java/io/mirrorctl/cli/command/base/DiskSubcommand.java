package io.mirrorctl.cli.command.base;

import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.node.daemon.disks.Disks;
import java.io.IOException;
import java.nio.file.Path;
import java.util.Optional;
import picocli.CommandLine.Option;

/** A command that opens disks by itself: what it needs for those that are reached over TLS. */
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

  /**
   * Opens disks with the given certificates, or with the local node's if a disk has a short name.
   */
  protected final Disks disks() throws IOException {
    NbdClientTls given = diskTls();
    boolean usesAlias =
        spec().positionalParameters().stream()
            .filter(parameter -> !parameter.paramLabel().equals("NAME"))
            .flatMap(parameter -> parameter.originalStringValues().stream())
            .anyMatch(DiskAliases::isAlias);
    return new Disks(
        usesAlias && given.equals(NbdClientTls.DEFAULT) ? parsed(aliases()::tls) : given);
  }

  /**
   * The certificates that were given.
   *
   * @throws IOException naming the file that cannot be used
   */
  protected final NbdClientTls diskTls() throws IOException {
    if (certificates.isPresent() != key.isPresent()) {
      throw usage("--disk-tls-cert and --disk-tls-key must be used together");
    }
    var tls = new NbdClientTls(authorities, certificates, key, true);
    if (!tls.equals(NbdClientTls.DEFAULT)) {
      tls.check();
    }
    return tls;
  }
}
