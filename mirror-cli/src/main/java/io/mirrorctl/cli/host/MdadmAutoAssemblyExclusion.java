package io.mirrorctl.cli.host;

import io.mirrorctl.core.format.MdUuid;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.StandardOpenOption;
import java.util.Optional;
import java.util.UUID;

/**
 * The mdadm configuration that keeps Linux md from assembling a new array at boot. If md assembled
 * the array, mirrorctl could not open the array's disks.
 */
public final class MdadmAutoAssemblyExclusion {
  private static final String CONFIGURATION = "/etc/mdadm/mdadm.conf";

  private MdadmAutoAssemblyExclusion() {}

  /**
   * Adds an array to mdadm's ignore list if mirrorctl starts the array at boot and {@code setup}
   * manages the host. If either condition is not met, this method changes nothing and returns
   * advice.
   *
   * @return a note for the operator
   */
  public static Optional<String> apply(HostSystem host, UUID array, boolean startsAtBoot) {
    String line = "ARRAY <ignore> UUID=" + MdUuid.format(array);
    String advice =
        "Linux starts this array automatically at boot; to prevent that, run update-initramfs -u after adding this line to %s: %s"
            .formatted(CONFIGURATION, line);
    if (!startsAtBoot || !Files.exists(host.path(HostSystem.SETUP_STATE))) {
      return Optional.of(advice);
    }
    if (!Files.exists(host.path(CONFIGURATION))) {
      return Optional.of(advice).filter(_ -> Files.exists(host.path("/sbin/mdadm")));
    }
    try {
      Files.writeString(
          host.path(CONFIGURATION),
          "\n" + line + "\n",
          StandardOpenOption.APPEND,
          StandardOpenOption.SYNC);
      if (Files.exists(host.path("/usr/sbin/update-initramfs"))) {
        host.run("update-initramfs", "-u");
      }
      return Optional.of(
          "added this line to %s, so that Linux does not assemble the array: %s"
              .formatted(CONFIGURATION, line));
    } catch (IOException e) {
      return Optional.of(e.getMessage() + "; " + advice);
    }
  }
}
