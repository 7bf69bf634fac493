package io.mirrorctl.cli.command.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.OutsideClient.Credentials;
import io.mirrorctl.node.daemon.inventory.ClientCertificates;
import io.mirrorctl.node.host.CertificateAuthority;
import java.io.IOException;
import java.nio.file.FileAlreadyExistsException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.List;

/** A new private directory with the files of a client, in the layout of QEMU and libnbd. */
final class ClientDirectory {
  private final Path path;
  private final Path authorities;
  private final Path certificate;
  private final Path key;

  private ClientDirectory(Path path) {
    NbdClientTls files = NbdClientTls.inDirectory(path);
    this.path = path;
    this.authorities = files.authorities().orElseThrow();
    this.certificate = files.certificate().orElseThrow();
    this.key = files.key().orElseThrow();
  }

  /** Creates the directory. An existing one is refused, because a client may depend on its key. */
  static ClientDirectory create(Path path) throws IOException {
    try {
      Files.createDirectory(
          path, PosixFilePermissions.asFileAttribute(PosixFilePermissions.fromString("rwx------")));
    } catch (FileAlreadyExistsException e) {
      throw new CommandException(
          ExitCode.FAILED,
          "%s already exists; name a new directory with --directory".formatted(path),
          e);
    }
    return new ClientDirectory(path);
  }

  /**
   * Writes a new key and its certificate. An authority that exists only for this purpose signs the
   * certificate, so no server accepts it unless the server lists it.
   *
   * @param serverAuthorities the authorities that the client must trust, in PEM format
   */
  Credentials issue(String client, String serverAuthorities) throws IOException {
    CertificateAuthority authority = CertificateAuthority.create();
    String identity = authority.issue(client, List.of(), List.of());
    int split = identity.indexOf("-----BEGIN CERTIFICATE-----");
    write(key, identity.substring(0, split));
    write(certificate, identity.substring(split));
    // QEMU verifies its own certificate against this file too.
    write(authorities, serverAuthorities + authority.certificate());
    return ClientCertificates.credentials(identity, serverAuthorities + authority.certificate());
  }

  private static void write(Path file, String text) throws IOException {
    SizeLimitedFileIo.replace(file, text.getBytes(UTF_8));
  }

  /** Removes the directory, because the node has not accepted its certificate. */
  void delete() throws IOException {
    for (Path file : List.of(key, certificate, authorities, path)) {
      Files.deleteIfExists(file);
    }
  }
}
