package io.mirrorctl.nbd;

import io.mirrorctl.core.block.HostPrerequisites;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;

/**
 * Certificate authorities and certificates that are created with openssl, under the file names that
 * GnuTLS servers use.
 */
public final class Certificates {
  private final Path dir;

  /** Creates a certificate authority, and server and client certificates that it has signed. */
  public Certificates(Path dir, String serverName) throws IOException, InterruptedException {
    this(dir);
    sign("server", "ec", "DNS:" + serverName);
    sign("client", "rsa", "DNS:client");
  }

  /** Creates a certificate authority that has not signed anything yet. */
  public static Certificates authority(Path dir) throws IOException, InterruptedException {
    return new Certificates(dir);
  }

  private Certificates(Path dir) throws IOException, InterruptedException {
    this.dir = Files.createDirectories(dir);
    openssl(
        "req",
        "-x509",
        "-newkey",
        "ec",
        "-pkeyopt",
        "ec_paramgen_curve:P-256",
        "-nodes",
        "-days",
        "2",
        "-subj",
        "/CN=authority",
        "-keyout",
        "ca-key.pem",
        "-out",
        "ca-cert.pem");
  }

  /** Creates another certificate, in the files {@code NAME-cert.pem} and {@code NAME-key.pem}. */
  public void sign(String name, String algorithm, String altName)
      throws IOException, InterruptedException {
    String parameter = algorithm.equals("ec") ? "ec_paramgen_curve:P-256" : "rsa_keygen_bits:2048";
    openssl(
        "req",
        "-x509",
        "-newkey",
        algorithm,
        "-pkeyopt",
        parameter,
        "-nodes",
        "-days",
        "2",
        "-CA",
        "ca-cert.pem",
        "-CAkey",
        "ca-key.pem",
        "-subj",
        "/CN=" + name,
        "-addext",
        "subjectAltName=" + altName,
        "-addext",
        "basicConstraints=CA:FALSE",
        "-keyout",
        name + "-key.pem",
        "-out",
        name + "-cert.pem");
  }

  /** Creates a certificate that expired yesterday. */
  public void signExpired(String name, String altName) throws IOException, InterruptedException {
    openssl(
        "req",
        "-new",
        "-newkey",
        "ec",
        "-pkeyopt",
        "ec_paramgen_curve:P-256",
        "-nodes",
        "-subj",
        "/CN=" + name,
        "-addext",
        "subjectAltName=" + altName,
        "-keyout",
        name + "-key.pem",
        "-out",
        name + ".csr");
    openssl(
        "x509",
        "-req",
        "-in",
        name + ".csr",
        "-days",
        "-1",
        "-copy_extensions",
        "copy",
        "-CA",
        "ca-cert.pem",
        "-CAkey",
        "ca-key.pem",
        "-out",
        name + "-cert.pem");
  }

  public Path dir() {
    return dir;
  }

  public Path file(String name) {
    return dir.resolve(name);
  }

  /** Returns client settings that trust this authority. */
  public NbdClientTls trusting() {
    return NbdClientTls.trusting(file("ca-cert.pem"));
  }

  public void openssl(String... arguments) throws IOException, InterruptedException {
    var command = new ArrayList<>(List.of("openssl"));
    command.addAll(List.of(arguments));
    Process process;
    try {
      process =
          new ProcessBuilder(command).directory(dir.toFile()).redirectErrorStream(true).start();
    } catch (IOException e) {
      throw HostPrerequisites.unmet(e.getMessage());
    }
    String output = new String(process.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
    if (process.waitFor() != 0) {
      throw new IOException(command + " failed: " + output);
    }
  }
}
