package io.mirrorctl.iscsi;

import io.mirrorctl.scsi.InitiatorPort;
import java.time.Instant;

/**
 * A session, as operators see it.
 *
 * @param initiator the port that has logged in
 * @param peer the address that it came from
 * @param since when the login ended
 * @param commands that were taken
 * @param underWay those of them that are not answered yet
 * @param readBytes data sent to the initiator
 * @param writtenBytes data taken from it
 */
public record SessionStatus(
    InitiatorPort initiator,
    String target,
    String peer,
    Instant since,
    long commands,
    int underWay,
    long readBytes,
    long writtenBytes) {}
