package io.mirrorctl.cli.nbd;

import java.nio.file.Path;
import java.util.Optional;

/** The earlier name of {@link io.mirrorctl.nbd.NbdTls}. */
@Deprecated
public record NbdTls(
    Mode mode, Optional<Path> certificates, Optional<Path> key, Optional<Path> clientAuthority) {
  public static final NbdTls OFF =
      new NbdTls(Mode.OFF, Optional.empty(), Optional.empty(), Optional.empty());

  /** Specifies whether TLS is optional or required for clients. */
  public enum Mode {
    OFF,
    ALLOW,
    REQUIRE;

    private io.mirrorctl.nbd.NbdTls.Mode moved() {
      return io.mirrorctl.nbd.NbdTls.Mode.valueOf(name());
    }
  }

  public NbdTls {
    var _ = new io.mirrorctl.nbd.NbdTls(mode.moved(), certificates, key, clientAuthority);
  }

  public static NbdTls of(Mode mode, Path certificates, Path key) {
    return new NbdTls(mode, Optional.of(certificates), Optional.of(key), Optional.empty());
  }

  public NbdTls withClientAuthority(Path file) {
    return new NbdTls(mode, certificates, key, Optional.of(file));
  }

  /** Converts these settings to the type that has replaced this one. */
  public io.mirrorctl.nbd.NbdTls moved() {
    return new io.mirrorctl.nbd.NbdTls(mode.moved(), certificates, key, clientAuthority);
  }
}
