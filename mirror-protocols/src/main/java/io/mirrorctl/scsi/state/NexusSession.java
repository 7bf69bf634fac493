package io.mirrorctl.scsi.state;

/**
 * One session of an I_T nexus, from the login until the nexus is lost. A later login between the
 * same ports starts a different session.
 *
 * @param registrant the ports of the session
 * @param head the incarnation of the head that serves the session; no other head that has ever
 *     served the unit has the same incarnation
 * @param number distinguishes the sessions of that head
 */
public record NexusSession(Registrant registrant, long head, long number) {}
