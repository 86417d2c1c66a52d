/* The failover rules of docs/explanation/protocol.md for one address, up to three servers and two clients.
 *
 * Property: the address is never leased to two clients at once (the assertion in grant).
 *
 * Any message may be lost, so partitions of every shape and length are included; a restart with
 * an intact disk is such a partition. Servers join, stop, are declared down, return and lose
 * their disks. README.md lists the parameters and assumptions.
 */

#ifndef NODES
#define NODES 3
#endif
#ifndef MEMBERS
#define MEMBERS NODES
#endif
#ifndef FAILURES
#define FAILURES 1
#endif
#ifndef MOVES
#define MOVES 0
#endif
#ifndef ENDINGS
#define ENDINGS 1
#endif
#ifndef RETURNS
#define RETURNS 0
#endif
#ifndef DELAY
#define DELAY 0
#endif
#ifndef CLEARS
#define CLEARS 0
#endif
#ifndef BELIEFS
#define BELIEFS 0
#endif

/* Each rule can be left out with -DWITHOUT=NAME. */
#define ONE_ALLOCATOR 1           /* only its allocator binds or transfers a free address */
#define LEAD_TIME 2               /* an unreplicated binding is granted for at most the lead time */
#define ALL_AGREE 3               /* a binding ends only when all live members agree */
#define AGREEMENT_BINDS 4         /* a member that has agreed does not renew */
#define INHERIT_AGREEMENT 5       /* a member that learns a binding from one that has agreed does not renew */
#define RESTART_ROUNDS 6          /* a change of membership voids agreements and comparisons */
#define END_WAITS_LEASE 7         /* a binding older than a loss ends a lease time after it at the earliest */
#define REJOIN_WAITS 8            /* a member allocates only a lead time after its own loss */
#define TAKEOVER_WAITS 9          /* a takeover waits for the lead time */
#define TAKEOVER_COMPARES 10      /* a takeover follows a comparison with all live members */
#define LOWEST_RANK 11            /* only the senior live member takes over */
#define TWO_LOSSES 12             /* after two losses a takeover waits a lease time */
#define JOIN_COMPARES_ALL 13      /* a member becomes active after comparing with all live members */
#define JOIN_NEEDS_ACTIVE 14      /* without an active member, a joining one waits a lease time */
#define REJOIN_OUTWAITS_OTHERS 15 /* a rejoining member waits a lease time if another was lost too */
#define DROP_OLD_INCARNATION 16   /* records from or for an earlier incarnation are dropped */
#define COVER_COMPARES 17         /* a loss stops counting only after a comparison with all live members */
#define CLEAR_NEEDS_DISK 22       /* a comparison clears a loss only if that member still has all its own grants */
#define BELIEVER_IS_SENIOR 23     /* only the member that would take an address over believes a client without a record */
#define BELIEF_SPARES_REJOINED 24 /* not for an allocator that has just rejoined: it believes its clients itself */
/* Assumptions, which can be left out in the same way. */
#define MEMBERS_ARE_KNOWN 18      /* the other running members know each other when one is lost */
#define RETURNS_CONNECTED 19      /* a server that was declared down reaches all members before it serves,
                                     and before one of them loses its disk */
#define DECLARED_IS_STOPPED 20    /* only a stopped server is declared down */
#define CLIENT_HAS_LEASE 21       /* a client rebinds only while its lease runs */
#if defined(WITHOUT) && !WITHOUT
#error WITHOUT names no rule or assumption
#endif
#ifndef WITHOUT
#define WITHOUT 0
#endif
#define RULE(name) (WITHOUT != name)
#define NEEDS(name, condition) (WITHOUT == name || (condition))

#define LEAD 1 /* ticks */
#define LEASE 2
#define TAKEOVER_STEP 32 /* 1024 in the code: more than a lost node can have added unseen */

#define ABSENT 0
#define JOINING 1
#define ACTIVE 2
#define DOWN 3

typedef Member {
    byte rank;
    byte state;
    byte lost; /* the number of its latest failure; stands for the time stamp lost_at */
}

typedef Server {
    Member set[3];
    byte generation;
    byte allocator;
    byte client; /* 0 while the address is free */
    byte remaining;
    byte agreed_by; /* bit masks over the members, for the current round */
    byte compared_with;
    byte intact; /* members that were active when declared down, and rejoin with their records */
    byte covered; /* members that are down, and whose replicated leases this server is known to have */
    byte cleared; /* lost members, all of whose grants this server knows */
    bit is_pending;
    bit has_agreed;
    bit is_returning; /* it was declared down, and has not yet reached all members */
}

#define WIRE 3 /* the state of a sender, in a delayed message */
Server server[3 + DELAY];
byte wire_sender;

/* The ground truth. */
bit is_stopped[3];
byte failure_of[3];
byte age[FAILURES + 1];
byte failures, failures_at_binding, moves, clients;
byte holder, holder_remaining;

/* A step is atomic, and clears its scratch variables so that they add no states. */
byte k, top, is_changed, is_current, has_own_grants;
#define STEP d_step {
#define END ; k = 0; top = 0; is_changed = 0; is_current = 0; has_own_grants = 0 }

#define larger(a, b) (a > b -> a : b)
#define entry(i, j) server[i].set[j]
#define version(i, j) (entry(i, j).rank * 4 + entry(i, j).state)
#define is_live(i, j) (entry(i, j).state == JOINING || entry(i, j).state == ACTIVE)
#define is_member(i) (!is_stopped[i] && is_live(i, i))
#define is_active(i) (!is_stopped[i] && entry(i, i).state == ACTIVE)
#define others(i) ((is_live(i, 0) | is_live(i, 1) << 1 | is_live(i, 2) << 2) & ~(1 << i))
#define knows_active(i) (entry(i, 0).state == ACTIVE || entry(i, 1).state == ACTIVE || entry(i, 2).state == ACTIVE)
#define has_lost(i, j) (entry(i, j).lost && entry(i, j).state != ACTIVE && !(server[i].covered >> j & 1))
#define down(i) ((entry(i, 0).state == DOWN) | (entry(i, 1).state == DOWN) << 1 | (entry(i, 2).state == DOWN) << 2)
#define has_uncovered(i) (FAILURES > 1 && down(i) != server[i].covered) /* a single loss is harmless */
#define losses(i) (has_lost(i, 0) + has_lost(i, 1) + has_lost(i, 2))
#define has_records(i, j) (entry(i, j).state != DOWN && (entry(i, j).state != JOINING || server[i].intact >> j & 1))
#define is_whole(i) (has_records(i, 0) && has_records(i, 1) && has_records(i, 2))
#define knows(i, j) (!is_member(i) || !is_member(j) || is_live(i, j))
#define has_compared(i) (!(others(i) & ~server[i].compared_with))
#define waited_for(i, j, t) (age[entry(i, j).lost] >= t || server[i].cleared >> j & 1)
#define waited(i, t) (waited_for(i, 0, t) && waited_for(i, 1, t) && waited_for(i, 2, t))
#define waited_for_unknown_grants(i) (waited(i, LEAD) && NEEDS(TWO_LOSSES, losses(i) < 2 || waited(i, LEASE)))
#define precedes(i, j) (!is_live(i, j) || entry(i, i).rank * 3 + i <= entry(i, j).rank * 3 + j)
#define same_incarnation(i, j) (entry(i, j).rank == entry(j, j).rank && entry(i, j).lost == entry(j, j).lost)
#define may_renew(i) (is_member(i) && server[i].client && !server[i].is_returning \
    && NEEDS(AGREEMENT_BINDS, !server[i].has_agreed))
#define is_heir(i, j) (server[i].allocator == j || precedes(i, j))
#define has_rejoined(i, j) (is_live(i, j) && !waited_for(i, j, LEAD))
#define may_believe(i) (is_active(i) && !server[i].client && !server[i].is_returning \
    && (server[i].allocator == i \
        || NEEDS(BELIEVER_IS_SENIOR, is_heir(i, 0) && is_heir(i, 1) && is_heir(i, 2)) \
        && NEEDS(BELIEF_SPARES_REJOINED, !has_rejoined(i, server[i].allocator))))
#define has_recovered(i) (is_active(i) && NEEDS(REJOIN_WAITS, waited_for(i, i, LEAD)))
#define may_allocate(i) (has_recovered(i) && !server[i].client && NEEDS(ONE_ALLOCATOR, server[i].allocator == i))
#define is_bound_since(i, j) (entry(i, j).lost <= failures_at_binding)
#define wants_takeover(i) (!server[i].client && entry(i, server[i].allocator).state == DOWN)
#define may_end(i) NEEDS(END_WAITS_LEASE, waited(i, LEASE) \
    || is_bound_since(i, 0) && is_bound_since(i, 1) && is_bound_since(i, 2))
#define may_take_over(i) NEEDS(TAKEOVER_WAITS, waited_for_unknown_grants(i))

inline set_record(n, new_generation, new_allocator, new_client) {
    server[n].generation = new_generation;
    server[n].allocator = new_allocator;
    server[n].client = new_client;
    server[n].remaining = 0;
    server[n].is_pending = 0;
    server[n].has_agreed = 0;
    server[n].agreed_by = 0
}

inline erase(e) {
    for (k : 0 .. 2) { entry(e, k).rank = 0; entry(e, k).state = ABSENT; entry(e, k).lost = 0 }
    set_record(e, 0, 0, 0);
    server[e].is_returning = 0;
    server[e].intact = 0;
    server[e].covered = 0;
    server[e].cleared = 0;
    server[e].compared_with = 0
}

inline set_changed(c) {
    if
    :: RULE(RESTART_ROUNDS) -> server[c].agreed_by = 0; server[c].compared_with = 0
    :: else
    fi
}

inline enrol(at, who) {
    top = 0;
    for (k : 0 .. 2) { top = larger(entry(at, k).rank, top) }
    entry(at, who).rank = top + 1;
    entry(at, who).state = JOINING;
    set_changed(at)
}

inline grant(g) {
    assert(holder_remaining == 0 || holder == server[g].client);
    top = (RULE(LEAD_TIME) && server[g].is_pending && others(g) -> LEAD : LEASE);
    printf("%d grants %d ticks to client %d\n", g, top, server[g].client);
    server[g].agreed_by = 0;
    holder = server[g].client;
    holder_remaining = larger(top, holder_remaining);
    server[g].remaining = larger(top, server[g].remaining)
}

inline clear(by, whom) {
    server[by].cleared = server[by].cleared | server[whom].cleared & (entry(by, whom).lost == entry(whom, whom).lost) << whom
}

/* Every message carries the sender's replica set. */
inline merge_set(to, from) {
    has_own_grants = CLEARS && NEEDS(CLEAR_NEEDS_DISK, is_live(to, to) && waited_for(to, to, LEASE));
    is_current = !failure_of[to] || version(from, to) <= version(to, to);
    is_changed = 0;
    for (k : 0 .. 2) {
        if
        :: version(from, k) > version(to, k) ->
            is_changed = is_changed || entry(from, k).state != ACTIVE || version(from, k) != version(to, k) + 1;
            server[to].covered = server[to].covered & ~(1 << k);
            entry(to, k).rank = entry(from, k).rank;
            entry(to, k).state = entry(from, k).state
        :: else
        fi;
        if
        :: entry(from, k).lost > entry(to, k).lost ->
            entry(to, k).lost = entry(from, k).lost;
            server[to].cleared = server[to].cleared & ~((k != to) << k);
            is_changed = 1
        :: else
        fi
    }
    if
    :: !is_current ->
        server[to].cleared = server[to].cleared & ~(1 << to) | has_own_grants << to;
        entry(to, to).lost = failure_of[to];
        enrol(to, to)
    :: else -> if :: is_changed -> set_changed(to) :: else fi
    fi
}

inline merge_record(to, from, sender) {
    is_current = NEEDS(DROP_OLD_INCARNATION, is_live(to, sender) && entry(to, sender).rank == entry(from, sender).rank);
    if /* a running lease outranks a record without one */
    :: is_current && server[from].generation >= server[to].generation && server[from].client != server[to].client &&
            server[to].remaining && !server[from].remaining && !server[to].has_agreed ->
        server[to].generation = server[from].generation + 1
    :: else
    fi;
    if /* of concurrent bindings all members keep the same one */
    :: is_current && server[from].generation * 3 + server[from].client > server[to].generation * 3 + server[to].client ->
        top = (server[from].client == server[to].client -> server[to].remaining : 0);
        set_record(to, server[from].generation, server[from].allocator, server[from].client);
        server[to].remaining = top;
        server[to].has_agreed = RULE(INHERIT_AGREEMENT) && server[from].has_agreed
    :: else
    fi;
    if
    :: is_current && server[from].generation == server[to].generation && server[from].client == server[to].client ->
        server[to].remaining = larger(server[from].remaining, server[to].remaining);
        server[to].is_pending = 0
    :: else
    fi
}

inline fail(f) {
    failures++;
    failure_of[f] = failures;
    server[f].agreed_by = 0;
    server[f].compared_with = 0
}

/* The local transitions of server i. */
proctype local_steps(byte i) {
end:
    do
    :: STEP may_allocate(i) && clients < 2 ->
        clients++;
        failures_at_binding = (clients == 1 -> failures : failures_at_binding);
        set_record(i, server[i].generation + 2, i, clients);
        server[i].is_pending = 1;
        printf("%d binds\n", i);
        grant(i) END
    :: STEP BELIEFS && may_believe(i) && clients && NEEDS(CLIENT_HAS_LEASE, holder) ->
        top = (holder -> holder : 1);
        set_record(i, server[i].generation + 2, server[i].allocator, top);
        server[i].is_pending = 1;
        printf("%d believes a rebinding client\n", i);
        grant(i) END
    :: STEP may_renew(i) ->
        grant(i) END
    :: STEP may_renew(i) && server[i].client == 1 && moves < MOVES ->
        printf("%d cancels the ending\n", i);
        moves++;
        server[i].generation++;
        server[i].agreed_by = 0 END
    :: STEP ENDINGS && is_member(i) && server[i].client == 1 && !server[i].remaining && may_end(i) &&
            NEEDS(ALL_AGREE, !(others(i) & ~server[i].agreed_by)) ->
        printf("%d frees\n", i);
        set_record(i, server[i].generation + 2, server[i].allocator, 0) END
    :: STEP has_recovered(i) && wants_takeover(i) && may_take_over(i) &&
            NEEDS(LOWEST_RANK, precedes(i, 0) && precedes(i, 1) && precedes(i, 2)) &&
            NEEDS(TAKEOVER_COMPARES, has_compared(i)) ->
        printf("%d takes over\n", i);
        set_record(i, server[i].generation + TAKEOVER_STEP, i, 0);
        server[i].compared_with = 0 END
    :: STEP is_active(i) && has_uncovered(i) && NEEDS(COVER_COMPARES, has_compared(i)) &&
            (losses(i) < 2 || waited(i, LEASE)) ->
        printf("%d stops counting the members that are down\n", i);
        server[i].covered = down(i) END
    :: STEP is_member(i) && !is_active(i) &&
            (has_compared(i) || !RULE(JOIN_COMPARES_ALL) && server[i].compared_with) &&
            NEEDS(JOIN_NEEDS_ACTIVE, knows_active(i) || is_whole(i) || waited(i, LEASE)) &&
            NEEDS(REJOIN_OUTWAITS_OTHERS, !entry(i, i).lost || losses(i) < 2 || is_whole(i) || waited(i, LEASE)) ->
        printf("%d becomes active\n", i);
        entry(i, i).state = ACTIVE;
        server[i].compared_with = (wants_takeover(i) || has_uncovered(i) -> server[i].compared_with : 0) END
    :: STEP is_member(i) && failures < FAILURES ->
        printf("%d stops\n", i);
        fail(i);
        is_stopped[i] = 1;
        if :: !RETURNS -> erase(i) :: else fi END
    :: STEP is_member(i) && failures < FAILURES &&
            !(server[0].is_returning || server[1].is_returning || server[2].is_returning) &&
            NEEDS(MEMBERS_ARE_KNOWN, knows((i + 1) % 3, (i + 2) % 3) && knows((i + 2) % 3, (i + 1) % 3)) ->
        printf("%d loses its disk\n", i);
        fail(i);
        erase(i) END
#if DELAY
    :: STEP is_member(i) && !is_live(WIRE, wire_sender) ->
        printf("%d sends a message that is delayed\n", i);
        wire_sender = i;
        for (k : 0 .. 2) {
            entry(WIRE, k).rank = entry(i, k).rank;
            entry(WIRE, k).state = entry(i, k).state;
            entry(WIRE, k).lost = entry(i, k).lost
        }
        set_record(WIRE, server[i].generation, server[i].allocator, server[i].client);
        server[WIRE].remaining = server[i].remaining;
        server[WIRE].has_agreed = server[i].has_agreed END
    :: STEP is_member(i) && i != wire_sender && is_live(WIRE, i) &&
            NEEDS(DROP_OLD_INCARNATION, entry(WIRE, i).rank == entry(i, i).rank) ->
        printf("%d receives the delayed message\n", i);
        merge_set(i, WIRE);
        merge_record(i, WIRE, wire_sender);
        erase(WIRE);
        wire_sender = 0 END
#endif
    od
}

#define can_send (is_member(i) && !is_stopped[j] && is_live(i, j))
#define in_step (same_incarnation(i, j) && is_member(j))

/* The transitions of server i that involve server j. */
proctype peer_steps(byte i, j) {
end:
    do
    :: STEP can_send ->
        printf("%d sends its replica set to %d\n", i, j);
        merge_set(j, i) END
    :: STEP can_send && in_step && !server[i].is_returning ->
        printf("%d sends its record to %d\n", i, j);
        merge_set(j, i);
        merge_record(j, i, i) END
    :: STEP can_send && in_step && (!is_active(i) || wants_takeover(i) || has_uncovered(i) ||
            CLEARS && !waited(i, LEASE) && !server[j].is_returning) ->
        printf("%d compares with %d\n", i, j);
        merge_set(j, i);
        merge_set(i, j);
        if
        :: server[i].is_returning && !(others(i) & ~(server[i].compared_with | 1 << j)) -> merge_record(j, i, i)
        :: else
        fi;
        merge_record(i, j, j);
        server[i].covered = (has_uncovered(i) && !is_changed && !has_uncovered(j) -> down(i) : server[i].covered);
        server[i].intact = server[i].intact & ~(1 << j) | server[j].intact & 1 << j;
        server[i].compared_with = server[i].compared_with | !is_changed << j;
        if
        :: CLEARS && !is_changed && is_live(i, j) -> clear(i, j)
        :: else
        fi;
        server[i].is_returning = server[i].is_returning && !has_compared(i) END
    :: STEP ENDINGS && can_send && in_step && !server[i].is_returning &&
            server[i].client == 1 && !server[i].remaining && may_end(i) ->
        printf("%d asks %d to end the binding\n", i, j);
        merge_set(j, i);
        merge_record(j, i, i);
        merge_set(i, j);
        if
        :: server[j].generation == server[i].generation && !server[j].remaining && !is_changed ->
            server[j].has_agreed = 1;
            server[i].agreed_by = server[i].agreed_by | 1 << j
        :: else
        fi END
    :: STEP may_allocate(i) && clients < 2 && is_live(i, j) && moves < MOVES ->
        printf("%d passes the address to %d\n", i, j);
        moves++;
        set_record(i, server[i].generation + 2, j, 0) END
    :: STEP is_member(i) && entry(i, j).state == ABSENT ->
        printf("%d adds %d\n", i, j);
        enrol(i, j) END
    :: STEP is_member(i) && is_live(i, j) &&
            NEEDS(DECLARED_IS_STOPPED, is_stopped[j]) &&
            NEEDS(MEMBERS_ARE_KNOWN, knows(i, 3 - i - j)) ->
        printf("%d declares %d down\n", i, j);
        entry(i, j).state = DOWN;
        entry(i, j).lost = failure_of[j];
        server[i].cleared = server[i].cleared & ~(1 << j);
        set_changed(i) END
    :: STEP RETURNS && is_member(i) && is_stopped[j] && entry(i, j).state == DOWN &&
            entry(i, j).rank == entry(j, j).rank ->
        printf("%d returns and learns from %d that it is down\n", j, i);
        is_stopped[j] = 0;
        server[j].intact = (entry(j, j).state == ACTIVE) << j;
        server[j].is_returning = RULE(RETURNS_CONNECTED);
        merge_set(j, i) END
    od
}

init {
    byte a, b;
    atomic {
        age[0] = LEASE; /* for members that never failed */
        for (a : 0 .. NODES - 1) {
            run local_steps(a);
            for (b : 0 .. NODES - 1) {
                if :: a != b -> run peer_steps(a, b) :: else fi;
                if :: a < MEMBERS && b < MEMBERS -> entry(a, b).rank = b; entry(a, b).state = ACTIVE :: else fi
            }
        }
    }
end:
    do
    :: STEP
        printf("tick\n");
        for (k : 0 .. 2) { server[k].remaining = server[k].remaining - (server[k].remaining > 0) }
        for (k : 1 .. failures) { age[k] = age[k] + (age[k] < LEASE) }
        holder_remaining = holder_remaining - (holder_remaining > 0);
        holder = (holder_remaining -> holder : 0) END
    od
}
