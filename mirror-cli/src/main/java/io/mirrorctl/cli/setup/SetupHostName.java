package io.mirrorctl.cli.setup;

import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.core.env.HostName;
import java.io.IOException;

/** Finds the name by which the other hosts of its cluster know a host. */
public final class SetupHostName {
  private SetupHostName() {}

  /** Returns the name that {@code setup} has recorded, or else the host name. */
  public static String read(HostSystem host) throws IOException {
    return SetupState.load(host).map(state -> state.settings().name()).orElseGet(HostName::local);
  }
}
