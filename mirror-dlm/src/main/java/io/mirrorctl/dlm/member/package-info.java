/**
 * Which nodes are in the cluster: joining, leaving, ejecting, leases, regroups and {@code Deaths}.
 *
 * <p>API: {@link Membership}, {@link MembershipListener}, {@link MemberSettings}, {@link
 * Heartbeat}, {@link Lease}, {@link Diagnostics}, {@link Incarnation}, {@link FenceAgent} and
 * {@link Arbiter}. The rest may change in any release.
 */
package io.mirrorctl.dlm.member;
