package io.mirrorctl.cli.nbd;

import java.io.IOException;
import java.nio.file.Path;
import java.util.Optional;

/** The earlier name of {@link io.mirrorctl.nbd.NbdClientTls}. */
@Deprecated
public record NbdClientTls(
    Optional<Path> authorities,
    Optional<Path> certificate,
    Optional<Path> key,
    boolean verifyHostname) {
  public static final NbdClientTls DEFAULT = of(io.mirrorctl.nbd.NbdClientTls.DEFAULT);

  public NbdClientTls {
    var _ = new io.mirrorctl.nbd.NbdClientTls(authorities, certificate, key, verifyHostname);
  }

  public static NbdClientTls trusting(Path authorities) {
    return of(io.mirrorctl.nbd.NbdClientTls.trusting(authorities));
  }

  private static NbdClientTls of(io.mirrorctl.nbd.NbdClientTls current) {
    return new NbdClientTls(
        current.authorities(), current.certificate(), current.key(), current.verifyHostname());
  }

  public NbdClientTls presenting(Path newCertificate, Path newKey) {
    return of(moved().presenting(newCertificate, newKey));
  }

  public NbdClientTls withoutHostnameVerification() {
    return of(moved().withoutHostnameVerification());
  }

  public void check() throws IOException {
    moved().check();
  }

  /** Converts these settings to the type that has replaced this one. */
  public io.mirrorctl.nbd.NbdClientTls moved() {
    return new io.mirrorctl.nbd.NbdClientTls(authorities, certificate, key, verifyHostname);
  }
}
