package io.mirrorctl.cli.setup;

import static com.google.common.base.Preconditions.checkArgument;
import static java.nio.charset.StandardCharsets.UTF_8;
import static java.nio.file.LinkOption.NOFOLLOW_LINKS;

import com.google.common.base.Splitter;
import com.google.common.net.InetAddresses;
import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.host.CertificateAuthority;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.nio.file.attribute.PosixFilePermissions;
import java.security.GeneralSecurityException;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Locale;
import java.util.regex.Pattern;

/**
 * A directory with a {@link CertificateAuthority} and the identities that it has issued. Files are
 * private to the user, appear only when they are complete, and are never replaced, because hosts
 * may depend on their keys.
 */
public record CertificateDirectory(Path path) {
  /**
   * The holder of a certificate.
   *
   * @param names its host names and IP addresses, the first of which names its file
   */
  public record Holder(List<String> names) {
    private static final String LABEL = "[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?";
    private static final Pattern HOST_NAME = Pattern.compile("%1$s(\\.%1$s)*".formatted(LABEL));
    private static final int MAX_NAME_LENGTH = 240;

    /**
     * Parses names that are separated by commas.
     *
     * @throws IllegalArgumentException if one of them is invalid
     */
    public static Holder parse(String text) {
      List<String> names = Splitter.on(',').splitToList(text);
      for (String name : names) {
        checkArgument(
            isAddress(name) || isHostName(name),
            "\"%s\" is neither a host name nor an IP address; a host name consists of letters,"
                + " digits, hyphens and dots",
            name);
      }
      checkArgument(
          !names.getFirst().equals("ca"),
          "ca.pem is the authority's file; put another name first, as in host,ca");
      return new Holder(names);
    }

    private static boolean isHostName(String name) {
      return name.length() <= MAX_NAME_LENGTH
          && HOST_NAME.matcher(name.toLowerCase(Locale.ROOT)).matches()
          && !name.matches("[0-9.]+");
    }
  }

  private static boolean isAddress(String name) {
    return !name.contains("%") && InetAddresses.isInetAddress(name);
  }

  /**
   * Issues the certificates that are missing, after creating the authority if there is none.
   *
   * @return the files that were created
   * @throws CommandException if an existing file belongs to another authority, or lacks a name
   */
  public List<Path> issue(List<Holder> holders) throws IOException {
    if (!Files.isDirectory(path)) {
      Files.createDirectories(
          path, PosixFilePermissions.asFileAttribute(PosixFilePermissions.fromString("rwx------")));
    }
    List<Path> created = new ArrayList<>();
    CertificateAuthority authority = authority(created);
    for (Holder holder : holders) {
      List<String> names = holder.names();
      Path file = path.resolve(names.getFirst() + ".pem");
      if (!Files.exists(file, NOFOLLOW_LINKS)) {
        String identity =
            authority.issue(
                names.getFirst(),
                names.stream().filter(name -> !isAddress(name)).toList(),
                names.stream().filter(CertificateDirectory::isAddress).toList());
        created.add(create(file, identity));
      } else if (!isValidFor(SizeLimitedFileIo.readText(file), names, authority)) {
        throw new CommandException(
            ExitCode.FAILED,
            ("%s exists, but is not this authority's certificate for %s; move it away, and repeat"
                    + " the command")
                .formatted(file, String.join(", ", names)));
      }
    }
    return created;
  }

  private CertificateAuthority authority(List<Path> created) throws IOException {
    Path secret = path.resolve("ca.secret");
    Path certificate = path.resolve("ca.pem");
    boolean hasCertificate = Files.exists(certificate, NOFOLLOW_LINKS);
    if (!Files.exists(secret, NOFOLLOW_LINKS)) {
      if (hasCertificate) {
        throw new CommandException(
            ExitCode.FAILED,
            ("%s exists without its key ca.secret; run the command in the directory that has both"
                    + " files, or choose an empty directory for a new authority")
                .formatted(certificate));
      }
      created.add(create(secret, CertificateAuthority.create().keyStore() + "\n"));
    }
    CertificateAuthority authority;
    String pem;
    try {
      authority = new CertificateAuthority(SizeLimitedFileIo.readPlainText(secret).strip());
      pem = authority.certificate();
    } catch (IllegalArgumentException | IOException e) {
      throw new CommandException(
          ExitCode.FAILED,
          "%s cannot be used: %s; restore it, or choose an empty directory for a new authority"
              .formatted(secret, e.getMessage()),
          e);
    }
    if (!hasCertificate) {
      created.add(create(certificate, pem));
    }
    return authority;
  }

  private static boolean isValidFor(
      String identity, List<String> names, CertificateAuthority authority) throws IOException {
    try {
      X509Certificate certificate = certificateIn(identity);
      certificate.verify(certificateIn(authority.certificate()).getPublicKey());
      Collection<List<?>> alternatives = certificate.getSubjectAlternativeNames();
      return alternatives != null
          && alternatives.stream()
              .map(entry -> normalize(String.valueOf(entry.get(1))))
              .toList()
              .containsAll(names.stream().map(CertificateDirectory::normalize).toList());
    } catch (GeneralSecurityException e) {
      return false;
    }
  }

  private static String normalize(String name) {
    return isAddress(name)
        ? InetAddresses.toAddrString(InetAddresses.forString(name))
        : name.toLowerCase(Locale.ROOT);
  }

  private static X509Certificate certificateIn(String pem) throws CertificateException {
    String text = pem.substring(Math.max(0, pem.indexOf("-----BEGIN CERTIFICATE-----")));
    return (X509Certificate)
        CertificateFactory.getInstance("X.509")
            .generateCertificate(new ByteArrayInputStream(text.getBytes(UTF_8)));
  }

  private Path create(Path file, String content) throws IOException {
    Path temporary = Files.createTempFile(path, ".new", ""); // It has mode 0600.
    try {
      Files.writeString(temporary, content, StandardOpenOption.WRITE, StandardOpenOption.SYNC);
      return Files.move(temporary, file);
    } finally {
      Files.deleteIfExists(temporary);
    }
  }
}
