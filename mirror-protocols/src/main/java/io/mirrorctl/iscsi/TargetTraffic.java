package io.mirrorctl.iscsi;

/**
 * What initiators have done at a target.
 *
 * @param commands that were taken
 * @param readBytes data sent to them
 * @param writtenBytes data taken from them
 */
public record TargetTraffic(long commands, long readBytes, long writtenBytes) {
  public static final TargetTraffic NONE = new TargetTraffic(0, 0, 0);

  static TargetTraffic of(SessionStatus session) {
    return new TargetTraffic(session.commands(), session.readBytes(), session.writtenBytes());
  }

  TargetTraffic plus(TargetTraffic more) {
    return new TargetTraffic(
        commands + more.commands, readBytes + more.readBytes, writtenBytes + more.writtenBytes);
  }
}
