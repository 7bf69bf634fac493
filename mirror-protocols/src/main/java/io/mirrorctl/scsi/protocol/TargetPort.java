package io.mirrorctl.scsi.protocol;

/**
 * Our end of a path.
 *
 * @param target its name, such as {@code iqn.2026-01.org.example:disks}
 * @param group portal group tag, which is the port's relative identifier too: 1 or more
 */
public record TargetPort(String target, int group) {

  /** As SCSI names it: {@code NAME,t,0xTAG}. */
  @Override
  public String toString() {
    return "%s,t,0x%04x".formatted(target, group);
  }
}
