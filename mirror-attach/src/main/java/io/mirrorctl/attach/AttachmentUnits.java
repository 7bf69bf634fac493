package io.mirrorctl.attach;

import io.mirrorctl.node.host.Systemd;
import java.io.IOException;
import java.nio.file.Path;

/** Queries and controls the systemd units of this host's attachments. */
final class AttachmentUnits {
  private AttachmentUnits() {}

  /** Returns whether systemd runs this host, and its units use the current runtime directory. */
  static boolean managesAttachments() {
    return AttachmentStateRecord.usesDefaultDirectory() && Systemd.runs(Path.of("/"));
  }

  static boolean isHostStopping() {
    try {
      return Systemd.LOCAL.isHostStopping();
    } catch (IOException e) {
      return false; // This host does not use systemd.
    }
  }

  /** Returns the name of the unit that attaches an array. */
  static String unitOf(String array) {
    return "mirrorctl-attach@" + array + ".service";
  }

  /** Returns a property of a unit, or an empty string if systemd does not manage attachments. */
  static String property(String unit, String name) throws IOException {
    return managesAttachments() ? Systemd.LOCAL.property(unit, name) : "";
  }

  /** Returns whether the unit of an array has started, and is not stopping. */
  static boolean isUnitActive(String array) throws IOException {
    return property(unitOf(array), "ActiveState").equals("active");
  }

  /**
   * Stops the unit of an array that has been detached, so that it can be started again. Units that
   * depend on it are left alone, as they are when the process of a unit exits.
   */
  static void stopUnitOf(String array) throws IOException {
    Systemd.LOCAL.run("stop", "--job-mode=ignore-dependencies", unitOf(array));
  }

  /** Makes the unit of an array attach the array again, unless the unit has been stopped. */
  static void restartUnitOf(String array) throws IOException {
    if (isUnitActive(array)) {
      Systemd.LOCAL.run("try-restart", "--no-block", unitOf(array));
    }
  }
}
