package io.mirrorctl.cli.setup;

import io.mirrorctl.cli.host.HostSystem;
import java.io.IOException;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * Updates the files that the {@code setup} of an earlier release wrote differently. Unlike {@code
 * setup}, it neither enables nor starts a unit. The caller holds the lock of {@code setup}.
 */
public final class SetupFileRefresher {
  private SetupFileRefresher() {}

  /** Updates the files that have not been edited, and returns their paths. */
  public static List<String> refresh(HostSystem host, boolean dryRun) throws IOException {
    Optional<SetupState> loaded = SetupState.load(host);
    if (loaded.isEmpty()) {
      return List.of();
    }
    SetupState state = loaded.get();
    HostSetupSettings old = state.settings();
    String identity = CertificateAuthority.withPublicKey(old.identity());
    if (identity.equals(old.identity())) {
      return List.of();
    }
    String file = HostConfigFileGenerator.IDENTITY;
    boolean unedited = host.read(file).equals(Optional.of(old.identity()));
    if (!dryRun) {
      if (unedited) {
        host.write(file, identity);
      }
      Map<String, String> files = new LinkedHashMap<>(state.files());
      files.put(file, identity);
      var settings =
          new HostSetupSettings(
              old.name(), old.cluster(), identity, old.witness(), old.disks(), old.pools());
      new SetupState(settings, files, state.units(), state.pendingRestarts()).save(host);
    }
    return unedited ? List.of(file) : List.of();
  }
}
