package io.mirrorctl.cli.nbd;

import java.nio.file.Path;

/** The earlier name of {@link io.mirrorctl.net.Endpoint}. */
@Deprecated
public sealed interface NbdAddress {

  /** A TCP address. */
  record Tcp(String host, int port) implements NbdAddress {
    public Tcp {
      var _ = new io.mirrorctl.net.Endpoint.Tcp(host, port);
    }

    @Override
    public io.mirrorctl.net.Endpoint moved() {
      return new io.mirrorctl.net.Endpoint.Tcp(host, port);
    }

    @Override
    public String toString() {
      return moved().toString();
    }
  }

  /** The address of a Unix domain socket. */
  record Unix(Path path) implements NbdAddress {
    @Override
    public io.mirrorctl.net.Endpoint moved() {
      return new io.mirrorctl.net.Endpoint.Unix(path);
    }

    @Override
    public String toString() {
      return moved().toString();
    }
  }

  static NbdAddress parse(String text) {
    return of(io.mirrorctl.net.Endpoint.parse(text));
  }

  /** Converts an endpoint to this deprecated type. */
  static NbdAddress of(io.mirrorctl.net.Endpoint endpoint) {
    return switch (endpoint) {
      case io.mirrorctl.net.Endpoint.Tcp(String host, int port) -> new Tcp(host, port);
      case io.mirrorctl.net.Endpoint.Unix(Path path) -> new Unix(path);
    };
  }

  /** Converts this address to an {@code Endpoint}, the type that replaces this deprecated one. */
  io.mirrorctl.net.Endpoint moved();
}
