package io.mirrorctl.scsi.state;

/**
 * One session of an I_T nexus, from the login until the nexus is lost. A later session with the
 * same ports is a different session.
 *
 * @param registrant the ports of the session
 * @param head the incarnation of the head that serves the session, which is unique among all heads
 *     that have ever served the unit
 * @param number distinguishes the sessions of that head
 */
public record NexusSession(Registrant registrant, long head, long number) {}
