package io.mirrorctl.nbd;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.net.TlsContexts;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.BasicFileAttributes;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;
import javax.net.ssl.SSLContext;

/**
 * What a server's TLS files say. They are read again when they have changed, so that certificates
 * can be renewed under a running server; files that cannot be used are reported in the log, and the
 * last good ones stay in force.
 *
 * <p>Threading: any thread.
 */
final class TlsFiles {
  private static final System.Logger LOG = System.getLogger(TlsFiles.class.getName());

  private final Path certificates;
  private final Path key;
  private final Optional<Path> clientAuthority;
  private List<String> stamps;
  private SSLContext context;

  /**
   * Reads them.
   *
   * @throws IOException naming the file and what is wrong with it
   */
  TlsFiles(Path certificates, Path key, Optional<Path> clientAuthority) throws IOException {
    this.certificates = certificates;
    this.key = key;
    this.clientAuthority = clientAuthority;
    this.stamps = look();
    this.context = read();
  }

  /** For a connection that begins now. */
  synchronized SSLContext context() {
    List<String> now = look();
    if (!now.equals(stamps)) {
      stamps = now;
      try {
        context = read();
        LOG.log(Level.INFO, "{0} and its key have changed, and are in use now", certificates);
      } catch (IOException e) {
        LOG.log(
            Level.WARNING,
            "{0}; NBD clients are still shown the certificate from before",
            e.getMessage());
      }
    }
    return context;
  }

  private SSLContext read() throws IOException {
    return TlsContexts.server(certificates, key, clientAuthority);
  }

  /** What differs when a file has been written or replaced. */
  private List<String> look() {
    return Stream.concat(Stream.of(certificates, key), clientAuthority.stream())
        .map(TlsFiles::stamp)
        .collect(ImmutableList.toImmutableList());
  }

  private static String stamp(Path file) {
    try {
      var attributes = Files.readAttributes(file, BasicFileAttributes.class);
      return attributes.lastModifiedTime() + " " + attributes.size() + " " + attributes.fileKey();
    } catch (IOException e) {
      return "cannot be read";
    }
  }
}
