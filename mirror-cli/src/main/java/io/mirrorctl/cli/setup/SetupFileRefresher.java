package io.mirrorctl.cli.setup;

import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.net.MovedHosts;
import io.mirrorctl.node.host.CertificateAuthority;
import java.io.IOException;
import java.util.ArrayList;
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
    List<String> updated = new ArrayList<>(refreshIdentity(host, dryRun));
    if (publishMovedHosts(host, dryRun)) {
      updated.add(MovedHosts.PUBLIC_FILE);
    }
    return updated;
  }

  /**
   * Makes {@link MovedHosts#PUBLIC_FILE} match the host's table, and returns whether it differed.
   * Opening the table's directory instead would expose the keys that operators have put there.
   */
  static boolean publishMovedHosts(HostSystem host, boolean dryRun) throws IOException {
    Optional<String> copy =
        host.read(MovedHosts.HOST_FILE)
            .map(table ->
                "# This is a copy of %s. Edit that file, and run mirrorctl setup.\n%s"
                    .formatted(MovedHosts.HOST_FILE, table));
    boolean differs = !copy.equals(host.read(MovedHosts.PUBLIC_FILE));
    if (differs && !dryRun) {
      if (copy.isPresent()) {
        host.write(MovedHosts.PUBLIC_FILE, copy.get(), "rw-r--r--");
      } else {
        SizeLimitedFileIo.delete(host.path(MovedHosts.PUBLIC_FILE));
      }
    }
    return differs;
  }

  private static List<String> refreshIdentity(HostSystem host, boolean dryRun) throws IOException {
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
