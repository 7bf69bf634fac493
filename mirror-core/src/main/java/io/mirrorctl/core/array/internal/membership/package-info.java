/**
 * The set of members, and the protocol that changes it.
 *
 * <p>A {@link MemberSet} is an immutable snapshot. {@link MemberChanges} is the only way to replace
 * it: it drains requests at the {@link IoGate}, and {@link MemberSetCommitter} makes the change
 * durable through an interface that the metadata package implements. {@link UnresponsiveDisks},
 * {@link UnreachableDisks}, {@link PlannedStops} and {@link VacantRoles} request changes
 * automatically.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.core.array.internal.membership;
