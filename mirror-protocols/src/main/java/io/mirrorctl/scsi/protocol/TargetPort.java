package io.mirrorctl.scsi.protocol;

/**
 * A SCSI target port, which is the target's end of a path.
 *
 * @param target the name of the target, such as {@code iqn.2026-01.org.example:disks}
 * @param group the portal group tag, which is also the port's relative identifier; at least 1
 */
public record TargetPort(String target, int group) {

  /** Returns the SCSI name of the port: {@code NAME,t,0xTAG}. */
  @Override
  public String toString() {
    return "%s,t,0x%04x".formatted(target, group);
  }
}
